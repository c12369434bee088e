package admin

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/node"
)

// A browser cannot add a bearer token to a link, so the dashboard keeps the token in a cookie. The
// cookie has no path, which limits it to PREFIX/ui, and the API ignores it.
const (
	sessionCookie = "oarlock_token"
	maxSignIn     = 8 << 10 // bytes of the form
)

// useSession takes the call's token from the cookie.
func (c *call) useSession() {
	cookie, err := c.r.Cookie(sessionCookie)
	if err != nil || c.token != "" {
		return
	}
	if token, err := base64.RawURLEncoding.DecodeString(cookie.Value); err == nil {
		c.token = string(token)
	}
}

func (c *call) signIn() {
	token, err := c.checkSignIn()
	if err != nil {
		c.renderError(page{Title: "Sign in"}, err)
		return
	}
	c.setSession(base64.RawURLEncoding.EncodeToString([]byte(token)), 0)
	c.redirect(c.checkedAddress(c.r.URL.Query().Get("next")))
}

// pageAfterSignIn returns the relative address to return to after signing in from the current request.
func (c *call) pageAfterSignIn(section string) string {
	switch name := path.Base(c.r.URL.Path); {
	case name == "sign-in":
		return c.r.URL.Query().Get("next")
	case c.r.Method == http.MethodPost: // A link cannot repeat the form.
		return section
	default:
		return (&url.URL{Path: name, RawQuery: c.r.URL.RawQuery}).String()
	}
}

// checkedAddress returns the address if it names a page or confirmation that the sender may see, and otherwise
// the first such page. Anyone can write a link, so the result must never lead to another site.
func (c *call) checkedAddress(address string) string {
	allowed := slices.DeleteFunc(pages(), func(p page) bool { return !c.access.Has(p.permission) })
	name, rawQuery, _ := strings.Cut(address, "?")
	_, isAction := actions()[name]
	query, err := url.ParseQuery(rawQuery)
	isAllowed := isAction || slices.ContainsFunc(allowed, func(p page) bool { return p.Name == name })
	if isAllowed && err == nil {
		query.Del("done") // A link must not claim that a change was made.
		return (&url.URL{Path: name, RawQuery: query.Encode()}).String()
	}
	if at := slices.IndexFunc(allowed, func(p page) bool { return p.Parent == "" }); at >= 0 {
		return allowed[at].Name
	}
	return homePage
}

func (c *call) checkSignIn() (token string, err error) {
	if err := c.checkOrigin(); err != nil {
		return "", err
	}
	token, err = c.formValue("token", maxSignIn)
	if err != nil {
		return "", err
	}
	token = cleanToken(token)
	c.access, err = c.identify(withToken(c.r, token))
	return token, err
}

func (c *call) signOut() {
	if err := c.checkOrigin(); err != nil {
		c.renderError(page{Title: "Sign out"}, err)
		return
	}
	c.setSession("", -1)
	c.redirect(homePage)
}

func (c *call) setSession(value string, maxAge int) {
	http.SetCookie(c.w, &http.Cookie{
		Name: sessionCookie, Value: value, MaxAge: maxAge, HttpOnly: true, SameSite: http.SameSiteLaxMode,
		Secure: c.r.TLS != nil || c.r.Header.Get("X-Forwarded-Proto") == "https",
	})
}

// formValue reads a form and returns one of its fields.
func (c *call) formValue(field string, limit int64) (string, error) {
	body, err := c.readAtMost(limit)
	if err != nil {
		return "", err
	}
	form, err := url.ParseQuery(string(body))
	if err != nil || !form.Has(field) {
		return "", fmt.Errorf("%w: the form has no readable field %q", node.ErrInvalid, field)
	}
	return form.Get(field), nil
}
