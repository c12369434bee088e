package fence

import (
	"fmt"
	"net/http"
	"strconv"
)

// HTTP header names. Their values are decimal tokens without sign, spaces or leading zeros.
const (
	Header     = "Oarlock-Token"      // in a request: the token of the sender's grant
	HeaderSeen = "Oarlock-Token-Seen" // in a rejection: the highest token seen, or 0 if none was sent
)

// SetToken sets the request's token header, replacing any previous value. It does not validate the
// token; the server rejects 0, which is the token of a hold that was never granted. The request
// keeps its token after the hold ends, which lets the server detect a late request.
func SetToken(r *http.Request, token uint64) {
	r.Header.Set(Header, strconv.FormatUint(token, 10))
}

// Token returns the token in a request's header. It returns ErrMissing if there is no such header.
// It returns ErrInvalid if there are several, or if the value is not exactly what SetToken writes
// for a token from 1 to MaxToken. Token does not check for staleness: pass the result to a Guard,
// or to SQL in the handler's transaction.
func Token(r *http.Request) (uint64, error) {
	return parseHeader(r.Header.Values(Header))
}

// Refused reports whether the server rejected the request's token. It returns a *StaleError, whose
// Resource is the request path, or ErrMissing. For any other response it returns nil, so check the
// status code too. Refused neither reads nor closes the body.
func Refused(resp *http.Response) error {
	var path string
	var token uint64
	if resp.Request != nil {
		path = resp.Request.URL.Path
		token, _ = Token(resp.Request)
	}
	switch resp.StatusCode {
	case http.StatusPreconditionFailed:
		if seen, err := parseHeader(resp.Header.Values(HeaderSeen)); err == nil {
			return &StaleError{Resource: path, Token: token, Seen: seen}
		}
	case http.StatusPreconditionRequired:
		if resp.Header.Get(HeaderSeen) == "0" { // otherwise another precondition is missing
			return fmt.Errorf("request for %q: %w", path, ErrMissing)
		}
	}
	return nil
}

func parseHeader(values []string) (uint64, error) {
	switch {
	case len(values) == 0:
		return 0, fmt.Errorf("header %s: %w", Header, ErrMissing)
	case len(values) > 1:
		return 0, fmt.Errorf("header %s: %w: it is there %d times", Header, ErrInvalid, len(values))
	}
	return parse(values[0])
}

// parse accepts only one spelling of a token, so that no two parties read a header differently.
func parse(value string) (uint64, error) {
	token, err := strconv.ParseUint(value, 10, 63)
	if err != nil || token == 0 || value[0] == '0' {
		const most = 40 // how much of a bad value the error quotes
		return 0, fmt.Errorf("header %s: %w: %.*q is no token from 1 to %d", Header, ErrInvalid, most, value, uint64(MaxToken))
	}
	return token, nil
}
