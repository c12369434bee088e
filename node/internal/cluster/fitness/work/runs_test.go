package work

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
)

// One failing callback makes its key fail. The key stays in doubt for a while after that callback has left.
func TestSet_SeveralCallbacksOfAKey(t *testing.T) {
	const callbacks = 3
	for broken := range callbacks {
		synctest.Test(t, func(t *testing.T) {
			s := &Set{created: time.Now(), callbacks: map[uint64]*callback{}}
			want := func(state state) {
				t.Helper()
				if got := s.keys(time.Now(), 0); len(got) != 1 || got[0].state != state {
					t.Errorf("callback %d fails: got %+v, want one key in state %d", broken, got, state)
				}
			}
			var failures base.Failures
			var runs [callbacks]Runs
			for i := range runs {
				runs[i] = s.Track(failures.Track(base.Work{}), 1, 1)
				runs[i].Begin()
			}
			runs[broken].Failed(errors.New("wrong password"))
			time.Sleep(minProof)
			want(failing)
			runs[broken].Close()
			want(young)
			time.Sleep(minProof)
			for _, offset := range []int{1, 2} {
				want(lasting)
				runs[(broken+offset)%callbacks].Close()
			}
			if s.hasKeys() {
				t.Errorf("callback %d fails: the key outlasts its callbacks", broken)
			}
		})
	}
}
