package printable

import (
	"regexp"
	"strings"
	"unicode"
)

// Hidden stands in for a credential.
const Hidden = "xxxxx"

// URL returns an address without the parts that can hold a credential: the user and password, the
// query and the fragment. It does not parse the address, because a malformed one has them too.
func URL(address string) string {
	scheme := regexp.MustCompile(`^\w+://`).FindString(address)
	rest := address[len(scheme):]
	if strings.ContainsFunc(rest, unicode.IsControl) { // The later lines of an environment file may follow.
		return scheme + "(hidden, because it has a control character)"
	}
	at, tail := strings.LastIndex(rest, "@"), strings.IndexAny(rest, "?#")
	if tail >= 0 && tail < at { // Either side of the @ may be the credential.
		return scheme + Hidden
	}
	if tail >= 0 {
		rest = rest[:tail+1] + Hidden
	}
	if at >= 0 {
		rest = Hidden + rest[at:]
	}
	return scheme + rest
}
