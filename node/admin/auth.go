package admin

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/transport/secure"
)

// minTokenLength keeps out tokens that could be guessed, because attempts are not limited.
const minTokenLength = 16

// tokenHeader carries the bearer token past a proxy with Basic authentication.
const tokenHeader = "Oarlock-Token"

var errUnknownToken = errors.New("the bearer token is not valid")

// A Permission allows a group of routes. Permissions are flat: none implies another.
type Permission string

// The permissions.
const (
	// PermStatus allows reading health, members, shards, the plan and the timeline.
	PermStatus Permission = "status"
	// PermRead allows reading keys, values, locks, jobs, pools, entities, schedules, loops and services.
	// Without it, the status hides the keys and errors in its problems and warnings.
	PermRead Permission = "read"
	// PermWrite allows putting and deleting records.
	PermWrite Permission = "write"
	// PermOperate allows releasing locks, changing jobs, tasks, loops and schedules, and draining
	// and removing nodes.
	PermOperate Permission = "operate"
	// PermBackup allows downloading a backup, which contains all data.
	PermBackup Permission = "backup"
)

// AllPermissions returns every permission.
func AllPermissions() []Permission {
	return []Permission{PermStatus, PermRead, PermWrite, PermOperate, PermBackup}
}

// Access says who has sent a request and what the sender may do.
type Access struct {
	User        string // for the audit log
	Permissions []Permission
}

// Has reports whether the access includes p.
func (a Access) Has(p Permission) bool { return slices.Contains(a.Permissions, p) }

// An Authorizer identifies the sender of a request. It is called concurrently for every request,
// and again every 15 s during a watch. It must not read the body.
//
// The token of a dashboard session or of the header Oarlock-Token is presented as "Authorization:
// Bearer TOKEN". No proxy has checked that token, so an Authorizer must verify tokens itself. If it
// refuses the token, it is asked again with the request's own header, such as Basic credentials.
//
// An error refuses the request with status 401, or 403 if it matches [ErrForbidden]. The sender
// sees the error's text.
type Authorizer func(*http.Request) (Access, error)

// BearerTokens returns an Authorizer that accepts the header "Authorization: Bearer TOKEN" with the
// tokens in the map. The entry for the empty token, if any, applies to requests without a bearer
// token. The map is copied. A token may be the contents of a text file: surrounding whitespace and a
// byte order mark are ignored, and UTF-16 with that mark is decoded.
//
// BearerTokens panics if a token is repeated, is shorter than 16 bytes or has other than visible
// ASCII characters, or if a permission is unknown. It also panics if the empty token has a User or
// any permission but [PermStatus] and [PermRead], so that an unset variable cannot open the cluster.
func BearerTokens(tokens map[string]Access) Authorizer {
	// Looking up the hash takes a time that reveals nothing about the tokens.
	byHash := map[[sha256.Size]byte]Access{}
	for text, access := range tokens {
		token := cleanToken(text)
		hash, err := sha256.Sum256([]byte(token)), checkToken(token, access)
		if other, taken := byHash[hash]; taken {
			err = fmt.Errorf("user %q has the same token", other.User)
		} else if token == "" && text != "" {
			err = errors.New("the token is blank")
		}
		if err != nil {
			panic(fmt.Sprintf("admin.BearerTokens: user %q: %v", access.User, err))
		}
		access.Permissions = slices.Clone(access.Permissions)
		byHash[hash] = access
	}
	return func(r *http.Request) (Access, error) {
		token := bearerToken(r)
		access, ok := byHash[sha256.Sum256([]byte(token))]
		switch {
		case ok:
			return access, nil
		case token == "":
			return Access{}, errors.New("a bearer token is required")
		}
		return Access{}, errUnknownToken
	}
}

// bearerToken returns the token in the Authorization header, or "" if that has another scheme.
func bearerToken(r *http.Request) string {
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(token)
	}
	return ""
}

func cleanToken(text string) string {
	return strings.TrimSpace(string(secure.DecodeText([]byte(text))))
}

func checkToken(token string, access Access) error {
	for _, p := range access.Permissions {
		if !slices.Contains(AllPermissions(), p) {
			return fmt.Errorf("unknown permission %q", p)
		}
		if token == "" && p != PermStatus && p != PermRead {
			return fmt.Errorf("the token is empty, and the permission %q needs one", p)
		}
	}
	switch {
	case token == "" && access.User != "":
		return errors.New("the token is empty")
	case token != "" && len(token) < minTokenLength:
		return fmt.Errorf("the token has %d bytes, and at least %d are needed", len(token), minTokenLength)
	case strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }):
		return errors.New("the token has whitespace or characters other than ASCII")
	}
	return nil
}

// authenticate identifies the sender by c.token or by the Authorization header, which may be meant
// for a proxy.
func (c *call) authenticate() (Access, error) {
	if c.token == "" || bearerToken(c.r) != "" {
		// Fall back from the header's bearer token to c.token only after errUnknownToken, which comes
		// from BearerTokens. A custom Authorizer may rely on a proxy to verify bearer tokens, and no
		// proxy has verified c.token.
		access, err := c.identify(c.r)
		if c.token == "" || !errors.Is(err, errUnknownToken) {
			return access, err
		}
	}
	access, err := c.identify(withToken(c.r, c.token))
	if errors.Is(err, ErrUnauthenticated) && c.r.Header.Get("Authorization") != "" {
		if access, err := c.identify(c.r); err == nil {
			return access, nil
		}
	}
	return access, err
}

// tokenBesidePassword returns the token in tokenHeader, if r has Basic credentials.
func tokenBesidePassword(r *http.Request) string {
	if _, _, ok := r.BasicAuth(); !ok {
		return ""
	}
	return r.Header.Get(tokenHeader)
}

// withToken returns a copy of r with the given bearer token.
func withToken(r *http.Request, token string) *http.Request {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+token)
	return r
}

// identify asks the hook who has sent r.
func (c *call) identify(r *http.Request) (Access, error) {
	if c.authorize == nil {
		return Access{Permissions: []Permission{PermStatus}}, nil
	}
	access, err := c.authorize(r)
	switch {
	case err == nil:
		return access, nil
	case errors.Is(err, ErrForbidden), errors.Is(err, ErrUnauthenticated):
		return Access{}, err
	case err == errUnknownToken:
		return Access{}, fmt.Errorf("%w: %w", ErrUnauthenticated, err)
	}
	// The hook's error is not wrapped, because the sentinels in it would select another status.
	return Access{}, fmt.Errorf("%w: %s", ErrUnauthenticated, err.Error())
}

// admit authenticates the sender, and then requires the permission.
func (c *call) admit(p Permission) (err error) {
	c.access, err = c.authenticate()
	if err != nil {
		return err
	}
	return c.require(p)
}

func (c *call) require(p Permission) error {
	switch {
	case c.access.Has(p):
		return nil
	case c.authorize == nil && c.configuredByFlags():
		return fmt.Errorf("%w: the node serves only status, because it has no admin token: "+
			"make a token with oarlock keygen, and give --token-file to the node and to this command", ErrForbidden)
	case c.authorize == nil:
		return fmt.Errorf("%w: this handler serves only status, because admin.Options.Authorize is not set", ErrForbidden)
	}
	return fmt.Errorf("%w: this needs the permission %q", ErrForbidden, p)
}

func (c *call) configuredByFlags() bool { return c.ctx().Value(bridge.ConfiguredByFlags{}) != nil }
