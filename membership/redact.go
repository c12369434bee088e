package membership

import (
	"fmt"
	"log/slog"
)

// Format prints the fields of c for every verb, with zeros in place of Secret and OldSecrets.
func (c Config) Format(f fmt.State, verb rune) {
	type redactedConfig Config
	r := redactedConfig(c)
	r.Secret, r.OldSecrets = make([]byte, len(c.Secret)), make([][]byte, len(c.OldSecrets))
	_, _ = fmt.Fprintf(f, fmt.FormatString(f, verb), r)
}

// LogValue gives log/slog the text of c without its secrets. Encoding c itself, for example as JSON,
// includes them.
func (c Config) LogValue() slog.Value { return slog.StringValue(fmt.Sprintf("%+v", c)) }
