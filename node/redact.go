package node

import (
	"fmt"
	"log/slog"
	"strings"
)

// String formats c like the verb %+v, with zeros in place of Secret and OldSecrets.
func (c Config) String() string { return fmt.Sprintf("%+v", c.redacted()) }

// GoString formats c for the verb %#v, with zeros in place of Secret and OldSecrets.
func (c Config) GoString() string {
	return strings.Replace(fmt.Sprintf("%#v", c.redacted()), "redactedConfig", "Config", 1)
}

// LogValue gives log/slog the fields of c, with zeros in place of Secret and OldSecrets. Encoding c
// itself, for example as JSON, includes the secrets.
func (c Config) LogValue() slog.Value { return slog.AnyValue(c.redacted()) }

// A redactedConfig has the fields of a Config, but neither its methods nor its secrets.
type redactedConfig Config

func (c Config) redacted() redactedConfig {
	r := redactedConfig(c)
	r.Secret, r.OldSecrets = make([]byte, len(c.Secret)), nil
	for _, old := range c.OldSecrets {
		r.OldSecrets = append(r.OldSecrets, make([]byte, len(old)))
	}
	return r
}

// String formats c like the verb %+v. Without this method, the verbs %s and %q would follow Server
// and Client to their private keys.
func (c TLSConfig) String() string {
	type fields TLSConfig
	return fmt.Sprintf("%+v", fields(c))
}
