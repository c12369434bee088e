package admin

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"slices"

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
	allowed := slices.DeleteFunc(pages(), func(p page) bool { return p.Parent != "" || !c.access.Has(p.permission) })
	next := homePage
	if len(allowed) > 0 {
		wanted := slices.IndexFunc(allowed, func(p page) bool { return p.Name == c.r.URL.Query().Get("next") })
		next = allowed[max(wanted, 0)].Name
	}
	c.redirect(next)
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
