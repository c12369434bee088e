package base

import (
	"cmp"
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
