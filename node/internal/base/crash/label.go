package crash

import (
	"bufio"
	"io"
	"regexp"
	"runtime/pprof"
	"strconv"
	"strings"
	"unicode/utf8"
)

// The names of the pprof labels. They are sorted, which saves pprof.Labels that work.
const (
	keyLabel  = "oarlock.encrypted_key"
	kindLabel = "oarlock.kind"
	nameLabel = "oarlock.name"
)

// plainKeyLabel has the key in the report that release 0.12.0 leaves in the data directory. That release would
// show a ciphertext under this name as a key after a rollback.
const plainKeyLabel = "oarlock.key"

var (
	// sentSignal matches the start of a report that an operator or a watchdog has asked for. The goroutine that
	// the signal has interrupted is innocent.
	sentSignal = regexp.MustCompile(`^SIGQUIT: |^PC=\w+ m=\d+ sigcode=0\b`)
	// activeGoroutine matches the header of a goroutine that was running Go or C code. After a fault in the
	// scheduler, a report begins with a goroutine that was waiting.
	activeGoroutine = regexp.MustCompile(`^goroutine [^\[]*\[(running|syscall)`)
	// labelPair matches one label in a header. Go 1.26 quotes every text, and Go 1.27 only where necessary.
	labelPair = regexp.MustCompile(`("(?:[^"\\]|\\.)*"|[\w./]+): ("(?:[^"\\]|\\.)*"|[^,}]*)`)
)

// A Label identifies one call of a user's function. Its fields are valid UTF-8, because a report replaces other
// bytes. A field that begins with a quotation mark is a list of quoted texts. Any other field is one plain text.
type Label struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	Key  string `json:"key"`
}

// NewLabel returns the label of a call for one key, or for a batch of keys.
func NewLabel(kind, name string, keys ...string) Label {
	return Label{Kind: kind, Name: encode(name), Key: encode(keys...)}
}

// Work returns the arguments of NewLabel. There is at least one key.
func (l Label) Work() (kind, name string, keys []string) {
	return l.Kind, decode(l.Name)[0], decode(l.Key)
}

// Set returns the labels for package pprof: the kind and a name that anyone may read, and all of l in encrypted
// form unless e is nil.
func (l Label) Set(publicName string, e *Encrypter) pprof.LabelSet {
	if e == nil {
		return pprof.Labels(kindLabel, l.Kind, nameLabel, publicName)
	}
	return pprof.Labels(keyLabel, e.encrypt(l), kindLabel, l.Kind, nameLabel, publicName)
}

// split returns a label for each key.
func (l Label) split() (all []Label) {
	for _, key := range decode(l.Key) {
		all = append(all, Label{Kind: l.Kind, Name: l.Name, Key: encode(key)})
	}
	return all
}

// Blame returns the label of the goroutine that crashed, which is the first goroutine in Go's crash report.
// It returns the zero value if no labeled call has caused the crash, or if the secret does not decrypt its key.
func Blame(report io.Reader, secret []byte) Label {
	for lines := bufio.NewReader(report); ; {
		line, err := lines.ReadString('\n')
		switch {
		case err != nil, sentSignal.MatchString(line):
			return Label{}
		case activeGoroutine.MatchString(line):
			return parseHeader(line, secret)
		case strings.HasPrefix(line, "goroutine "): // Go indents the further lines of a panic's value.
			return Label{}
		}
	}
}

func parseHeader(line string, secret []byte) Label {
	values := map[string]string{}
	for _, pair := range labelPair.FindAllStringSubmatch(line, -1) {
		values[decode(pair[1])[0]] = decode(pair[2])[0]
	}
	if text, ok := values[keyLabel]; ok { // This comes first, because a program may add the plain label itself.
		return decrypt(secret, text)
	}
	if key, ok := values[plainKeyLabel]; ok {
		return Label{Kind: values[kindLabel], Name: values[nameLabel], Key: key}
	}
	return Label{}
}

func encode(texts ...string) string {
	if len(texts) == 1 && utf8.ValidString(texts[0]) && !strings.HasPrefix(texts[0], `"`) {
		return texts[0]
	}
	var list strings.Builder
	list.Grow(len(texts) * (len(texts[0]) + len(`""`)))
	for _, text := range texts {
		if strings.ContainsFunc(text, mayNeedEscape) {
			list.WriteString(strconv.Quote(text))
			continue
		}
		// Quote would cost each key of a batch more than the rest of the loop does.
		list.WriteByte('"')
		list.WriteString(text)
		list.WriteByte('"')
	}
	return list.String()
}

func mayNeedEscape(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }

// decode is the inverse of encode. It returns at least one text.
func decode(field string) (texts []string) {
	for rest := field; strings.HasPrefix(rest, `"`); {
		quoted, err := strconv.QuotedPrefix(rest)
		if err != nil {
			break
		}
		text, _ := strconv.Unquote(quoted) // QuotedPrefix has checked the syntax.
		texts = append(texts, text)
		rest = rest[len(quoted):]
	}
	if texts == nil {
		return []string{field}
	}
	return texts
}
