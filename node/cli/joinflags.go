package cli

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
)

// joinFlags are the flags of the commands that use the cluster port: serve, lock and once.
type joinFlags struct {
	set *pflag.FlagSet // the flags that have an environment variable

	config         node.Config
	tls            node.TLSConfig
	secretFile     string
	oldSecretFiles listFlag
	logLevel       string
}

func (j *joinFlags) define(logLevel string) {
	j.set = pflag.NewFlagSet("", pflag.ContinueOnError)
	f := j.set
	f.StringArrayVar(&j.config.Join, "join", nil, "`HOST:PORT` of a node's cluster port, or several separated by commas")
	f.StringVar(&j.config.ClusterName, "cluster-name", "", "the cluster's `NAME`, if it has one")
	f.StringVar(&j.secretFile, "secret-file", "", "read the cluster secret from `FILE` instead of $OARLOCK_SECRET")
	f.Var(&j.oldSecretFiles, "old-secret-file", "also accept the secrets in these `FILES`, during a rotation")
	f.StringVar(&j.tls.CertFile, "tls-cert-file", "", "certificate `FILE` for the cluster port")
	f.StringVar(&j.tls.KeyFile, "tls-key-file", "", "key `FILE` for the cluster port")
	f.StringVar(&j.tls.CAFile, "tls-ca-file", "", "verify nodes against the authorities in `FILE`")
	f.StringVar(&j.tls.ServerName, "tls-server-name", "", "`NAME` that the certificate of every node must have")
	f.BoolVar(&j.config.Insecure, "insecure", false, "allow plaintext beyond loopback")
	f.StringVar(&j.logLevel, "log-level", logLevel, "`LEVEL` of the log: debug, info, warn, error or off")
}

// addTo adds the flags to a command's, and names their variables in the help.
func (j *joinFlags) addTo(flags *pflag.FlagSet) {
	j.set.VisitAll(func(f *pflag.Flag) { f.Usage += " [$" + variableOf(f.Name) + "]" })
	flags.AddFlagSet(j.set)
}

// readEnvironment sets each flag that was not given from its variable, unless that is empty.
func (j *joinFlags) readEnvironment() (err error) {
	j.set.VisitAll(func(f *pflag.Flag) {
		value := variable(f.Name)
		if f.Value.Type() == "list" || f.Name == "join" {
			value = listVariable(f.Name)
		}
		if value != "" && !f.Changed {
			if bad := f.Value.Set(value); bad != nil {
				err = errors.Join(err, fmt.Errorf("%s=%q: %w", variableOf(f.Name), value, bad))
			}
		}
	})
	return err
}

// load returns the configuration from the flags, the environment and the files that they name.
func (j *joinFlags) load(r *run) (c node.Config, err error) {
	if err := j.readEnvironment(); err != nil {
		return c, err
	}
	c = j.config
	level := hclog.LevelFromString(j.logLevel)
	if level == hclog.NoLevel {
		return c, fmt.Errorf("--log-level %q: give debug, info, warn, error or off", j.logLevel)
	}
	var out io.Writer = escapingWriter{r.cmd.ErrOrStderr()}
	if r.json { // Further escapes would not be valid JSON.
		out = r.cmd.ErrOrStderr()
	}
	c.Logger = hclog.New(&hclog.LoggerOptions{Name: "oarlock", Level: level, Output: out, JSONFormat: r.json})
	if j.tls != (node.TLSConfig{}) {
		c.TLS = &j.tls
	}
	if j.secretFile != "" || j.set.Changed("secret-file") {
		if c.Secret, err = r.readSecret(j.secretFile); err != nil {
			return c, fmt.Errorf("--secret-file: %w", err)
		}
	} else if secret := variable("secret"); secret != "" {
		c.Secret = []byte(secret)
	}
	for _, path := range j.oldSecretFiles {
		old, err := r.readSecret(path)
		if err != nil {
			return c, fmt.Errorf("--old-secret-file: %w", err)
		}
		c.OldSecrets = append(c.OldSecrets, old)
	}
	return c, nil
}

func (r *run) readSecret(path string) ([]byte, error) {
	switch path {
	case "":
		return nil, errors.New("the path is empty")
	case standardStream:
		if _, err := r.stdin(); err != nil {
			return nil, err
		}
		path = os.Stdin.Name()
	}
	return node.ReadSecret(path)
}

// explain replaces the fields of node.Config in an error with the flags that set them.
func (j *joinFlags) explain(err error) error {
	flags := map[string]string{"secret": "secret-file", "oldsecrets": "old-secret-file", "tls": "tls-cert-file"}
	j.set.VisitAll(func(f *pflag.Flag) { flags[strings.ReplaceAll(f.Name, "-", "")] = f.Name })
	field := regexp.MustCompile(` (Config\.)?([A-Z][A-Za-z]+)(\[\d+\])?`)
	return errors.New(field.ReplaceAllStringFunc(err.Error(), func(text string) string {
		m := field.FindStringSubmatch(text)
		if flag, ok := flags[strings.ToLower(m[2])]; ok && text != " TLS" {
			return " --" + flag
		}
		return text
	}))
}

// seedAddresses returns the addresses in the values of --join.
func seedAddresses(join []string) []string {
	return regexp.MustCompile(`(\[[\w:.%]+\]|[^\s,;"'\[\]]+):\d+`).FindAllString(strings.Join(join, ","), -1)
}

// hostName returns the machine's name, short enough for a node's name.
func hostName() string {
	name, _ := os.Hostname()
	return cmp.Or(strings.ToValidUTF8(name[:min(len(name), 64)], ""), "localhost")
}
