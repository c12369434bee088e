package admin

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
)

// A browser cannot add a bearer token to a link, so the dashboard keeps the token in a cookie. The
// cookie has no path, which limits it to PREFIX/ui, and the API ignores it.
const (
	sessionCookie = "oarlock_token"
	maxSignIn     = 8 << 10 // bytes of the form
	// maxEdit is the size of the longest value in a form. A browser sends each line break as %0D%0A.
	maxEdit = 6 * fsm.MaxValue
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
	next := c.r.URL.Query().Get("next")
	name, _, _ := strings.Cut(next, "?")
	isEdit := actions()[name].isEdit()
	c.readForm(isEdit)
	token, err := c.checkSignIn()
	if err != nil {
		c.renderError(page{Title: "Sign in"}, err)
		return
	}
	c.setCookie(sessionCookie, base64.RawURLEncoding.EncodeToString([]byte(token)), 0)
	if isEdit && c.form.Has("value") {
		// The sign-in has interrupted a save. With this status, the browser posts the form again, to the action.
		c.w.Header().Set("Location", c.checkedAddress(next))
		c.w.WriteHeader(http.StatusTemporaryRedirect)
		return
	}
	c.redirect(c.checkedAddress(next))
}

// pageAfterSignIn returns the relative address to return to after signing in from the current request.
func (c *call) pageAfterSignIn() string {
	name := path.Base(c.r.URL.Path)
	if name == "sign-in" {
		return c.r.URL.Query().Get("next")
	}
	return withParam((&url.URL{Path: name, RawQuery: c.r.URL.RawQuery}).String(), "back", c.back)
}

// checkedAddress returns the address if it names a page or confirmation that the sender may see, and otherwise
// the first such page.
func (c *call) checkedAddress(address string) string {
	allowed := slices.DeleteFunc(pages(), func(p page) bool { return !c.access.Has(p.permission) })
	fallback := homePage
	if at := slices.IndexFunc(allowed, func(p page) bool { return p.Parent == "" }); at >= 0 {
		fallback = allowed[at].Name
	}
	for name := range actions() {
		allowed = append(allowed, page{Name: name})
	}
	return cmp.Or(localAddress(address, allowed), fallback)
}

func (c *call) checkSignIn() (token string, err error) {
	token, err = c.formValue("token")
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
	c.setCookie(sessionCookie, "", -1)
	c.redirect(homePage)
}

func (c *call) setCookie(name, value string, maxAge int) {
	http.SetCookie(c.w, &http.Cookie{
		Name: name, Value: value, MaxAge: maxAge, HttpOnly: true, SameSite: http.SameSiteLaxMode,
		Secure: c.r.TLS != nil || c.r.Header.Get("X-Forwarded-Proto") == "https",
	})
}

// readForm reads the form before the sender is known, so that an edit survives the end of a sign-in. It reads
// no form from another origin, whose value the user would otherwise save by signing in.
func (c *call) readForm(isEdit bool) {
	c.formErr = c.checkOrigin()
	if c.formErr != nil {
		return
	}
	limit := int64(maxSignIn)
	if isEdit {
		limit += maxEdit
	}
	var body []byte
	body, c.formErr = c.readAtMost(limit)
	if form, err := url.ParseQuery(string(body)); err == nil {
		c.form = form
	}
}

// formValue returns a field of the form that readForm has read.
func (c *call) formValue(field string) (string, error) {
	if c.formErr == nil && !c.form.Has(field) {
		return "", fmt.Errorf("%w: the form has no readable field %q", node.ErrInvalid, field)
	}
	return c.form.Get(field), c.formErr
}
