package cli

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/oarlock/oarlock/node/internal/base/printable"
)

// Format prints the fields of o for package fmt, without the credentials in the URL.
func (o Options) Format(f fmt.State, verb rune) {
	type Options struct{ Name, URL string }
	_, _ = fmt.Fprintf(f, fmt.FormatString(f, verb), Options{o.Name, o.redactedURL()}) // A State does not fail.
}

// LogValue is like Format for log/slog.
func (o Options) LogValue() slog.Value {
	return slog.GroupValue(slog.String("Name", o.Name), slog.String("URL", o.redactedURL()))
}

func (o Options) redactedURL() string {
	return strings.Join(namesOf(splitAddresses(o.URL), printable.URL), ",")
}
