package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/printable"
)

// Text is a key, name or value, which may hold any bytes. In JSON it is a string if it is valid
// UTF-8, and otherwise an object {"base64": "..."}. Convert it to a string for the bytes themselves.
type Text string

// binaryText is the JSON form of a Text that is not UTF-8.
type binaryText struct {
	Base64 []byte `json:"base64"`
}

// String returns the text in a form that is safe to print; see [Printable].
func (t Text) String() string { return Printable(string(t)) }

// MarshalJSON encodes the text without loss, and escapes every character that is not printable.
func (t Text) MarshalJSON() ([]byte, error) {
	if !utf8.ValidString(string(t)) {
		return json.Marshal(binaryText{[]byte(t)})
	}
	return marshal(string(t))
}

// UnmarshalJSON is the inverse of MarshalJSON.
func (t *Text) UnmarshalJSON(b []byte) error {
	if len(b) == 0 || b[0] != '{' {
		return json.Unmarshal(b, (*string)(t))
	}
	var binary binaryText
	if err := json.Unmarshal(b, &binary); err != nil {
		return err
	}
	if binary.Base64 == nil {
		return errors.New(`admin.Text: the object has no field "base64"`)
	}
	*t = Text(binary.Base64)
	return nil
}

// Printable returns s if it is safe to show on one line of a terminal or a page, and otherwise s
// quoted as in Go. That covers control characters, invisible characters, invalid UTF-8 and spaces
// at either end. A text that begins with a quote is quoted too, so different texts look different.
func Printable(s string) string { return printable.Quote(s) }

func unprintable(r rune) bool { return !unicode.IsPrint(r) }

// marshal is json.Marshal with escapes for all unprintable characters.
func marshal(v any) ([]byte, error) {
	b, err := json.Marshal(v)
	return printable.JSON(b), err
}

// Seconds is a duration that appears in JSON as a number of seconds.
type Seconds float64

func seconds(d time.Duration) Seconds { return Seconds(d.Round(time.Millisecond).Seconds()) }

// Duration returns the duration, to the millisecond.
func (s Seconds) Duration() time.Duration {
	return time.Duration(float64(s) * float64(time.Second)).Round(time.Millisecond)
}

// Ranges formats sorted shard numbers compactly, as in "1-4, 9".
func Ranges(shards []int) string { return base.Ranges(shards) }

// count formats a number with its noun, as in "1 shard" and "1,200 shards".
func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return number(n) + " " + noun
}

// number formats a count with thousands separators.
func number(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", number(n/1000), n%1000)
}
