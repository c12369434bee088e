// Package printable makes keys, names and other untrusted strings safe to show.
package printable

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// Quote returns s unchanged if it is printable UTF-8, and otherwise as a quoted Go string. A string
// that begins with a quote or has surrounding spaces is quoted too, so that different strings do not
// look the same.
func Quote(s string) string {
	if Is(s) && !strings.HasPrefix(s, `"`) && strings.TrimSpace(s) == s {
		return s
	}
	return strconv.Quote(s)
}

// Is reports whether s is valid UTF-8 without control characters, line breaks, or invisible
// characters such as those that change the direction of text.
func Is(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) })
}

// Escape replaces whatever is not printable in a message with Go escapes. It keeps line breaks.
func Escape(s string) string {
	var b strings.Builder
	for s != "" {
		_, size := utf8.DecodeRuneInString(s)
		c := s[:size]
		s = s[size:]
		if c != "\n" && !Is(c) {
			c = strings.Trim(strconv.Quote(c), `"`)
		}
		b.WriteString(c)
	}
	return b.String()
}
