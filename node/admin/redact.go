package admin

import (
	"fmt"
	"log/slog"

	"github.com/oarlock/oarlock/node/internal/base/printable"
)

// Format prints the fields of c for package fmt, without the token and the credentials in the URL.
// A struct that embeds a Client inherits this method, so prefer a named field.
func (c Client) Format(f fmt.State, verb rune) {
	type Client struct{ URL, Token string }
	url, token := c.redacted()
	_, _ = fmt.Fprintf(f, fmt.FormatString(f, verb), Client{url, token}) // A State does not fail.
}

// LogValue is like Format for log/slog. Encoding c itself, for example as JSON, includes the token.
func (c Client) LogValue() slog.Value {
	url, token := c.redacted()
	return slog.GroupValue(slog.String("URL", url), slog.String("Token", token))
}

func (c Client) redacted() (url, token string) {
	if c.Token != "" {
		token = printable.Hidden
	}
	return printable.URL(c.URL), token
}
