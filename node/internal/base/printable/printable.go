// Package printable makes keys, names and other untrusted strings safe to show.
package printable

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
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

// JSON replaces whatever is not printable in a JSON text with JSON's escapes, and keeps its line breaks.
// Package json passes some characters that terminals act on, such as U+009B and the bidirectional controls.
func JSON(text []byte) []byte {
	escaped := make([]byte, 0, len(text)+1) // The caller may append a line break.
	for _, r := range string(text) {
		if r == '\n' || strconv.IsPrint(r) {
			escaped = utf8.AppendRune(escaped, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return escaped
}
