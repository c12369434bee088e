package settings

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/oarlock/oarlock/node/internal/base"
)

func variableOf(flag string) string {
	return "OARLOCK_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Variable returns the environment variable of a setting, without the spaces and quotes that
// environment files leave around it. Every command reads its settings through this function.
func Variable(setting string) string { return base.Unquote(os.Getenv(variableOf(setting))) }

// ListVariable is Variable for a list, in which the outermost quotes may belong to two elements.
func ListVariable(setting string) string {
	if raw := os.Getenv(variableOf(setting)); len(SplitList(raw)) > 1 {
		return raw
	}
	return Variable(setting)
}

// WarnOfUnknownVariables logs the names of the environment variables that look like settings but set
// nothing. It never logs a value, because a misspelled variable may hold a secret.
func (j *Join) WarnOfUnknownVariables(log hclog.Logger) {
	// These variables have no flag. Commands read them, or set them for a script.
	known := []string{"secret", "token", "url", "ca-file", "cert-file", "key-file", "fencing-token", "attempt", "holds"}
	j.Set.VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
	// Kubernetes sets these variables for each service whose name begins with oarlock.
	serviceLink := regexp.MustCompile(`^\w+_(SERVICE_(HOST|PORT\w*)=|PORT_\d+_(TCP|UDP|SCTP)\w*=|PORT=(tcp|udp|sctp)://)`)
	var unknown []string
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		isKnown := slices.ContainsFunc(known, func(setting string) bool { return variableOf(setting) == name })
		if strings.HasPrefix(strings.ToUpper(name), variableOf("")) && !isKnown && !serviceLink.MatchString(variable) {
			unknown = append(unknown, name)
		}
	}
	if len(unknown) > 0 {
		log.Warn("environment variables are ignored, because this program has no such settings: see --help", "names", strings.Join(unknown, ","))
	}
}

// SplitList splits text at commas, and unquotes the elements. An element, or its part after =, can
// have commas inside quotes.
func SplitList(text string) (elements []string) {
	element := regexp.MustCompile(`\s*([^,="']*=\s*)?("([^"]|"")*"|'[^']*')?[^,]*`)
	for _, raw := range element.FindAllString(text, -1) {
		e := base.Unquote(raw)
		if strings.HasPrefix(strings.TrimSpace(raw), `"`) { // CSV doubles a quote inside quotes.
			e = strings.ReplaceAll(e, `""`, `"`)
		}
		if e != "" {
			elements = append(elements, e)
		}
	}
	return elements
}

// A listFlag collects the elements of lists.
type listFlag []string

func (*listFlag) Type() string     { return "list" }
func (l *listFlag) String() string { return strings.Join(*l, ",") }

func (l *listFlag) Set(text string) error {
	*l = append(*l, SplitList(text)...)
	return nil
}

// A TagsFlag collects lists of KEY=VALUE pairs.
type TagsFlag map[string]string

// Type implements pflag.Value.
func (TagsFlag) Type() string { return "list" }

func (TagsFlag) String() string { return "" }

// Set implements pflag.Value.
func (t TagsFlag) Set(text string) error {
	pairs := SplitList(text)
	if len(pairs) > 1 && strings.Count(text, "=") == 1 { // The value of a single tag may have bare commas.
		pairs = []string{text}
	}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return fmt.Errorf("%q is not KEY=VALUE: separate tags by commas, and quote a value that has a comma", pair)
		}
		t[base.Unquote(key)] = base.Unquote(value)
	}
	return nil
}
