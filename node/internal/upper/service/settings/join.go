package settings

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/printable"
)

// Join has the flags of all programs that use the cluster port.
type Join struct {
	Set    *pflag.FlagSet // the flags that have an environment variable
	Config node.Config

	tls            node.TLSConfig
	secretFile     string
	oldSecretFiles listFlag
	logLevel       string
}

// Define creates the flags, with a default for --log-level.
func (j *Join) Define(logLevel string) {
	j.Set = pflag.NewFlagSet("", pflag.ContinueOnError)
	f := j.Set
	f.StringArrayVar(&j.Config.Join, "join", nil, "`HOST:PORT` of a node's cluster port, or several separated by commas")
	f.StringVar(&j.Config.ClusterName, "cluster-name", "", "the cluster's `NAME`, if it has one")
	f.StringVar(&j.secretFile, "secret-file", "", "read the cluster secret from `FILE` instead of $OARLOCK_SECRET")
	f.Var(&j.oldSecretFiles, "old-secret-file", "also accept the secrets in these `FILES`, during a rotation")
	f.StringVar(&j.tls.CertFile, "tls-cert-file", "", "certificate `FILE` for the cluster port")
	f.StringVar(&j.tls.KeyFile, "tls-key-file", "", "key `FILE` for the cluster port")
	f.StringVar(&j.tls.CAFile, "tls-ca-file", "", "verify nodes against the authorities in `FILE`")
	f.StringVar(&j.tls.ServerName, "tls-server-name", "", "required with TLS: the `NAME` in every node's certificate, or * if the authority serves only this cluster")
	f.BoolVar(&j.Config.Insecure, "insecure", false, "allow plaintext beyond loopback")
	f.StringVar(&j.logLevel, "log-level", logLevel, "`LEVEL` of the log: debug, info, warn, error or off")
}

// AddTo adds the flags to a command's, and names their variables in the help.
func (j *Join) AddTo(flags *pflag.FlagSet) {
	j.Set.VisitAll(func(f *pflag.Flag) { f.Usage += " [$" + variableOf(f.Name) + "]" })
	flags.AddFlagSet(j.Set)
}

// Given reports whether a flag or its variable is set.
func (j *Join) Given(name string) bool { return j.Set.Changed(name) || Variable(name) != "" }

// readEnvironment sets each flag that was not given from its variable, unless that is empty.
func (j *Join) readEnvironment() (err error) {
	j.Set.VisitAll(func(f *pflag.Flag) {
		given := ""
		if f.Changed {
			given = f.Value.String()
		}
		if bad := Check(f, given); bad != nil {
			err = errors.Join(err, bad)
			return
		}
		value := Variable(f.Name)
		if f.Value.Type() == "list" || f.Name == "join" {
			value = ListVariable(f.Name)
		}
		if value != "" && !f.Changed {
			if bad := f.Value.Set(value); bad != nil {
				err = errors.Join(err, fmt.Errorf("%s=%s: %w", variableOf(f.Name), base.QuoteSetting(value), bad))
			}
		}
	})
	return err
}

// Load returns the configuration from the flags, the environment and the files that they name.
func (j *Join) Load(in *Input) (c node.Config, err error) {
	if err := j.readEnvironment(); err != nil {
		return c, err
	}
	c = j.Config
	if j.LogLevel() == hclog.NoLevel {
		return c, fmt.Errorf("--log-level %q: give debug, info, warn, error or off", j.logLevel)
	}
	if j.tls != (node.TLSConfig{}) {
		c.TLS = &j.tls
	}
	if j.secretFile != "" || j.Set.Changed("secret-file") {
		c.Secret, err = in.readSecret(j.secretFile)
		if err != nil {
			return c, fmt.Errorf("--secret-file: %w", err)
		}
	} else if secret := Variable("secret"); secret != "" {
		c.Secret = []byte(secret)
	}
	for _, path := range j.oldSecretFiles {
		old, err := in.readSecret(path)
		if err != nil {
			return c, fmt.Errorf("--old-secret-file: %w", err)
		}
		c.OldSecrets = append(c.OldSecrets, old)
	}
	return c, nil
}

// LogLevel returns the value of --log-level.
func (j *Join) LogLevel() hclog.Level { return hclog.LevelFromString(j.logLevel) }

// Logger returns a logger with the format of the oarlock command.
func (j *Join) Logger(out io.Writer, json bool) hclog.Logger {
	if !json { // Further escapes would not be valid JSON.
		out = printable.Writer{W: out}
	}
	return hclog.New(&hclog.LoggerOptions{Name: "oarlock", Level: j.LogLevel(), Output: out, JSONFormat: json})
}

// Explain replaces the fields of node.Config in an error with the flags that set them.
func (j *Join) Explain(err error) error {
	flags := map[string]string{
		"secret": "secret-file", "oldsecrets": "old-secret-file", "tls": "tls-cert-file", "servername": "tls-server-name",
	}
	j.Set.VisitAll(func(f *pflag.Flag) { flags[strings.ReplaceAll(f.Name, "-", "")] = f.Name })
	field := regexp.MustCompile(` (Config\.)?([A-Z][A-Za-z]+)(\[\d+\])?`)
	return errors.New(field.ReplaceAllStringFunc(err.Error(), func(text string) string {
		m := field.FindStringSubmatch(text)
		if flag, ok := flags[strings.ToLower(m[2])]; ok && text != " TLS" {
			return " --" + flag
		}
		return text
	}))
}

// SeedAddresses returns the addresses in the values of --join.
func SeedAddresses(join []string) []string {
	return regexp.MustCompile(`(\[[\w:.%]+\]|[^\s,;"'\[\]]+):\d+`).FindAllString(strings.Join(join, ","), -1)
}

// HostName returns the machine's name, short enough for a node's name.
func HostName() string {
	name, _ := os.Hostname()
	return cmp.Or(strings.ToValidUTF8(name[:min(len(name), 64)], ""), "localhost")
}
