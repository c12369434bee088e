package forward

import (
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node/internal/client/admission"
)

// halfCloseTime is how soon after its request a client may close its side and still await the response.
// A later close during the wait for admission means that the client has given up.
const halfCloseTime = 100 * time.Millisecond

// admit waits until the node has room for the request.
func (s *search) admit() (err error) {
	key, began := s.route.Key, time.Now()
	s.ticket, err = s.queue.Enter(s.r.Context(), admission.Call{
		Lane: admission.HandlerLane("", s.route.Group(key)), Cost: 1, KeyHash: xxhash.Sum64String(key), MaxWait: max(s.deadline.Sub(began), 1),
	})
	if err == nil || admission.IsRefusal(err) {
		return err
	}
	if halfClosed := s.whyOver() == nil && time.Since(began) < halfCloseTime; halfClosed {
		return nil
	}
	return err
}
