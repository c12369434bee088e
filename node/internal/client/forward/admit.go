package forward

import (
	"net/http"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node/internal/client/admission"
	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
)

// halfCloseTime is how soon after its request a client may close its side and still await the response.
// A later close during the wait for admission means that the client has given up.
const halfCloseTime = 100 * time.Millisecond

func admissionOf(route *hop.Route, maxWait time.Duration) admission.Call {
	lane := admission.HandlerLane("", route.Group(route.Key))
	return admission.Call{Lane: lane, Cost: 1, KeyHash: xxhash.Sum64String(route.Key), MaxWait: maxWait}
}

// refuseInFlood refuses a request before its search begins, which would double the cost of the refusal. It
// reports whether it has responded.
func (f *Handler) refuseInFlood(w http.ResponseWriter, r *http.Request, route *hop.Route, began time.Time) bool {
	if !f.queue.CrowdedByFlood() || !f.queue.Floods(r.Context(), admissionOf(route, f.rt.Timing().Request)) {
		return false
	}
	_ = f.queue.Refuse(r.Context()) // The response is the same for every cause.
	f.observe(outcomeFor(r, hop.Unavailable), began)
	hop.RespondUnavailable(w)
	return true
}

// admit waits until the node has room for the request.
func (s *search) admit() (err error) {
	began := time.Now()
	s.ticket, err = s.queue.Enter(s.r.Context(), admissionOf(s.route, max(s.deadline.Sub(began), 1)))
	if err == nil || admission.IsRefusal(err) {
		return err
	}
	if halfClosed := s.whyOver() == nil && time.Since(began) < halfCloseTime; halfClosed {
		return nil
	}
	return err
}
