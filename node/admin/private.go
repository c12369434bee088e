package admin

import (
	"net/http"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
)

// disclose returns a text of the node as the sender may see it. Only PermRead shows keys and the errors of
// the user's functions.
func (c *call) disclose(text string) string {
	if c.access.Has(PermRead) {
		return text
	}
	return base.Redact(text)
}

// discloseAll is like disclose. It does not change texts, which other calls may share.
func (c *call) discloseAll(texts []string) []string {
	if c.access.Has(PermRead) {
		return texts
	}
	return base.RedactAll(texts)
}

// discloseError returns the answer that describes err. A refusal quotes only the sender's own request, but a
// failure may quote what is stored.
func (c *call) discloseError(err error) *Error {
	e := errorOf(err)
	if e.Status >= http.StatusInternalServerError || e.Unwrap() == node.ErrBadValue {
		e.Message = c.disclose(e.Message)
	}
	return e
}
