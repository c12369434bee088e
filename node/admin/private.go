package admin

import (
	"net/http"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/codes"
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

// discloseHealth returns the health as the sender may see it. It does not change h, which other calls may share.
func (c *call) discloseHealth(h node.Health) node.Health {
	if c.access.Has(PermRead) {
		return h
	}
	var findings []node.Finding
	var texts []string
	for _, f := range h.Findings {
		f = withoutData(f)
		findings = append(findings, f)
		texts = append(texts, f.String())
	}
	problems := len(h.Problems) // Each problem has one finding, and those findings come first.
	h.Findings = findings
	h.Problems = base.CountEqual(texts[:problems])
	h.Warnings = base.CountEqual(texts[problems:])
	return h
}

// withoutData hides the user's keys and errors in a finding.
func withoutData(f node.Finding) node.Finding {
	if f.Key != "" {
		f.Key = ""
		f.Text = base.RedactExcept(f.Text, f.Name)
		f.Next = base.RedactExcept(f.Next, f.Name)
	}
	// A code from a newer release may have errors in its text too.
	if row, isKnown := codes.Table()[finding.Code(f.Code)]; row.QuotesErrors || !isKnown {
		f.Text = base.Redact(f.Text)
		f.Next = base.Redact(f.Next)
	}
	return f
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
