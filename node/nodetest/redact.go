package nodetest

import (
	"fmt"
	"log/slog"
)

// String formats o like the verb %+v, with zeros in place of Secret.
func (o Options) String() string { return fmt.Sprintf("%+v", o.redacted()) }

// GoString formats o for the verb %#v, with zeros in place of Secret.
func (o Options) GoString() string { return fmt.Sprintf("%#v", o.redacted()) }

// LogValue gives log/slog the result of String.
func (o Options) LogValue() slog.Value { return slog.StringValue(o.String()) }

// redactedOptions have the fields of Options, but neither its methods nor its secret.
type redactedOptions Options

func (o Options) redacted() redactedOptions {
	o.Secret = make([]byte, len(o.Secret))
	return redactedOptions(o)
}
