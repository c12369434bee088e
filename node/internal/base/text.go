package base

import (
	"cmp"
	"strconv"
	"strings"
	"unicode"
)

// IsBlank reports whether r is whitespace, a byte order mark or a zero-width space. Editors and
// copied text add the last two.
func IsBlank(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' }

// DescribeDelayCause returns plain words for the cause of raised timeouts, to follow "because of". A cause
// from a later release stays as it is.
func DescribeDelayCause(cause string) string {
	words := map[string]string{
		"busy": "busy processes", "pauses": "pauses of processes", "slow_disk": "slow disks", "network": "a slow network",
	}
	return cmp.Or(words[cause], cause)
}

// HasControl reports whether s has a control character, such as a line break.
func HasControl(s string) bool { return strings.ContainsFunc(s, unicode.IsControl) }

// QuoteSetting quotes the value of a setting for an error, up to its first control character. The rest may
// be the following lines of an environment file whose line ends were not recognized, including a secret.
func QuoteSetting(s string) string {
	for i, r := range s {
		if end := i + len(string(r)); unicode.IsControl(r) && end < len(s) {
			return strconv.Quote(s[:end]) + "..."
		}
	}
	return strconv.Quote(s)
}

// Unquote removes the whitespace and the pair of quotes that flags, environment files and
// configuration files leave around a value.
func Unquote(s string) string {
	s = strings.TrimFunc(s, IsBlank)
	sameEnds := len(s) >= 2 && s[0] == s[len(s)-1]
	if sameEnds && (s[0] == '"' || s[0] == '\'') {
		return strings.TrimFunc(s[1:len(s)-1], IsBlank)
	}
	return s
}
