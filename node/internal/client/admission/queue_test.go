package admission

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A service does the work of an admitted call, and reports whether the answer came in time.
type service func(context.Context) bool

// parallel serves any number of calls at once.
func parallel(delay time.Duration) service {
	return func(ctx context.Context) bool { return syncx.Sleep(ctx, delay) }
}

// serial serves one call after another, beginning after a stall. It wastes its time on calls that
// expire while it works.
func serial(each, stall time.Duration) service {
	var mu sync.Mutex
	resumes := time.Now().Add(stall)
	var free time.Time
	return func(ctx context.Context) bool {
		// The stalled calls resume in their order.
		if stalled := time.Until(resumes); stalled > 0 && !syncx.Sleep(ctx, stalled+(stall-stalled)/1e5) {
			return false
		}
		mu.Lock()
		delay := max(time.Until(free), 0) + each
		free = time.Now().Add(delay)
		mu.Unlock()
		return syncx.Sleep(ctx, delay)
	}
}

// A stream is a series of equal calls, with their outcomes.
type stream struct {
	call                  Call
	serve                 service
	count                 int
	after, every, timeout time.Duration
	background            bool
	cancels               bool // the timeout is a cancellation, as that of an HTTP client
	manyKeys              bool // each call has a key of its own
	// Each call is repeated this many times, hedgeAfter apart, until the first answer cancels the rest.
	hedges     int
	hedgeAfter time.Duration

	succeeded, refused, wasted atomic.Int64
}

func (s *stream) makeCall(q *Queue) {
	ctx := context.Background()
	var cancel context.CancelFunc
	if s.cancels {
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer time.AfterFunc(s.timeout, cancel).Stop()
	} else if s.timeout > 0 {
		ctx, cancel = context.WithTimeout(ctx, s.timeout)
		defer cancel()
	}
	if s.background {
		ctx = base.InBackground(ctx)
	}
	if s.hedged(ctx, q, s.hedges) {
		s.succeeded.Add(1)
	}
}

// hedged makes a call with the given number of hedges, and reports whether any of them was answered.
func (s *stream) hedged(ctx context.Context, q *Queue, hedges int) bool {
	if hedges == 0 {
		return s.try(ctx, q)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan bool, 2)
	go func() { answers <- s.try(ctx, q) }() // stops with ctx
	go func() {                              // stops with ctx
		answers <- syncx.Sleep(ctx, s.hedgeAfter) && s.hedged(ctx, q, hedges-1)
	}()
	first := <-answers
	return first || <-answers
}

func (s *stream) try(ctx context.Context, q *Queue) bool {
	call := s.call
	if s.manyKeys {
		call.KeyHash = rand.Uint64()
	}
	ticket, err := q.Enter(ctx, call)
	if errors.Is(err, base.ErrOverloaded) {
		s.refused.Add(1)
	}
	if err != nil {
		return false
	}
	answered := s.serve(ctx)
	if !answered {
		s.wasted.Add(1)
	}
	ticket.Leave(answered)
	return answered
}

// offer runs the streams together, and checks that they leave nothing in the queue.
func offer(t *testing.T, p Policy, streams ...*stream) {
	t.Helper()
	offerTo(t, New(p, &base.Refusals{}), streams...)
}

func offerTo(t *testing.T, q *Queue, streams ...*stream) {
	t.Helper()
	var wg sync.WaitGroup
	for _, s := range streams {
		s.call.Cost = max(s.call.Cost, 1)
		wg.Go(func() {
			time.Sleep(s.after)
			for range s.count {
				wg.Go(func() { s.makeCall(q) })
				time.Sleep(s.every)
			}
		})
	}
	wg.Wait()
	time.Sleep(2 * time.Second)
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lanes) > 0 || q.running != 0 {
		t.Errorf("got %d lanes and a running cost of %d after the last call, want none", len(q.lanes), q.running)
	}
}

func (s *stream) wantSuccesses(t *testing.T, want int) {
	t.Helper()
	if got := s.succeeded.Load(); got < int64(want) {
		t.Errorf("%d of %d calls succeeded, want %d; %d were refused and %d expired after their turn", got, s.count, want, s.refused.Load(), s.wasted.Load())
	}
}

// fivefold offers a service of 250 calls a second five times as many, for four seconds.
func fivefold(stall time.Duration) *stream {
	return &stream{call: Call{Cost: 32}, serve: serial(4*time.Millisecond, stall), count: 5000, every: 800 * time.Microsecond, timeout: time.Second}
}

func inBubble(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// An overloaded service works at its capacity, also after a stall has filled the queue.
func TestQueue_Overload(t *testing.T) {
	for name, c := range map[string]struct {
		policy Policy
		stall  time.Duration
		want   int
	}{
		"Shards":     {ForShards("calls"), 0, 1000},
		"Handlers":   {ForHandlers("calls"), 0, 1000},
		"AfterStall": {ForShards("calls"), 2 * time.Second, 480},
	} {
		inBubble(t, name, func(t *testing.T) {
			s := fivefold(c.stall)
			offer(t, c.policy, s)
			s.wantSuccesses(t, c.want)
			if got := s.refused.Load(); got < int64(s.count/4) {
				t.Errorf("%d of %d calls were refused, want most of the excess", got, s.count)
			}
		})
	}
}

// The service also works at its capacity if the callers cancel instead of setting deadlines.
func TestQueue_Cancellations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := fivefold(0)
		s.cancels = true
		offer(t, ForShards("calls"), s)
		s.wantSuccesses(t, 900)
	})
}

// Long polls all reach their handler, although they end at their deadlines.
func TestQueue_LongPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &stream{serve: parallel(time.Hour), count: 10_000, every: 400 * time.Microsecond, timeout: time.Second}
		offer(t, ForHandlers("calls"), s)
		if got := s.wasted.Load(); got != int64(s.count) {
			t.Errorf("%d of %d polls reached the handler", got, s.count)
		}
	})
}

// Long polls are not held up because a few of them were answered late.
func TestQueue_LongPollsWithLateAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		polls := &stream{serve: parallel(time.Hour), count: 4000, every: time.Millisecond, timeout: time.Second}
		answered := &stream{serve: parallel(900 * time.Millisecond), count: 2, after: time.Second, every: time.Second, timeout: time.Second}
		offer(t, ForHandlers("calls"), polls, answered)
		if got := polls.wasted.Load(); got != int64(polls.count) {
			t.Errorf("%d of %d polls reached the handler", got, polls.count)
		}
	})
}

// Callers that cancel do not make others lose their turn, whether or not those keep their order.
func TestQueue_PatientBesideCancellations(t *testing.T) {
	for name, ordered := range map[string]bool{"Unordered": false, "Ordered": true} {
		inBubble(t, name, func(t *testing.T) {
			s := fivefold(0)
			s.cancels = true
			later := &stream{call: s.call, serve: parallel(200 * time.Millisecond), count: 3000, after: 4 * time.Second, every: 10 * time.Millisecond, timeout: time.Second}
			patient := &stream{call: Call{Ordered: ordered}, serve: parallel(time.Millisecond), count: 100, after: 2 * time.Second, every: 10 * time.Millisecond, timeout: 10 * time.Second}
			offer(t, ForShards("calls"), s, later, patient)
			patient.wantSuccesses(t, patient.count)
		})
	}
}

// An urgent call leaves the queue of a stuck entity, and runs without a ticket.
func TestQueue_Urgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		urgent := make(chan struct{})
		time.AfterFunc(200*time.Millisecond, func() { close(urgent) })
		stuck := &stream{serve: parallel(time.Hour), count: 200, timeout: 10 * time.Second}
		s := &stream{call: Call{Urgent: urgent}, serve: parallel(0), count: 1, after: 100 * time.Millisecond, timeout: time.Second}
		offer(t, ForEntities(5000), stuck, s)
		s.wantSuccesses(t, 1)
	})
}

// A lane whose calls are far apart still moves, and so its excess is refused early.
func TestQueue_SlowPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &stream{serve: parallel(200 * time.Millisecond), count: 400, every: 50 * time.Millisecond, timeout: 2 * time.Second}
		offerTo(t, NewUpdates(&base.Refusals{}).queue, s)
		if got := s.refused.Load(); got < int64(s.count/2) {
			t.Errorf("%d of %d calls were refused, want most", got, s.count)
		}
	})
}

// Two stalls in short succession do not count as the lane's pace.
func TestForecast_TwoStalls(t *testing.T) {
	var f forecast
	now := time.Now()
	for _, gap := range []time.Duration{0, 3 * time.Second, time.Millisecond, 3 * time.Second} {
		now = now.Add(gap)
		f.succeed(now)
	}
	if f.moving != time.Millisecond {
		t.Errorf("got %v of progress, want 1ms", f.moving)
	}
}

// Calls that would all succeed without a queue also succeed with it.
func TestQueue_LosesNothing(t *testing.T) {
	const ms = time.Millisecond
	for name, streams := range map[string]func() *stream{
		"Burst": func() *stream { return &stream{serve: serial(ms/2, 0), count: 1980, timeout: time.Second} },
		"GradualBurst": func() *stream {
			return &stream{serve: serial(ms/2, 0), count: 2800, every: ms / 5, timeout: time.Second}
		},
		"DistantBurst": func() *stream { return &stream{serve: parallel(200 * ms), count: 5000, timeout: 500 * ms} },
		"Failover": func() *stream {
			return &stream{serve: serial(ms/2, 1500*ms), count: 3000, every: ms, timeout: 2 * time.Second}
		},
		"NoDeadline": func() *stream { return &stream{serve: serial(time.Second, 0), count: 1000, every: 100 * ms} },
	} {
		inBubble(t, name, func(t *testing.T) {
			s := streams()
			offer(t, ForShards("calls"), s)
			s.wantSuccesses(t, s.count)
		})
	}
}

// An overload spares other lanes, other keys, patient callers and the library's own calls.
func TestQueue_Bystanders(t *testing.T) {
	for name, s := range map[string]*stream{
		"OtherLane":  {call: Call{Lane: LaneID{Group: 2}}, timeout: 2 * time.Millisecond},
		"OtherKey":   {call: Call{KeyHash: 2}, timeout: time.Second},
		"Patient":    {timeout: 3 * time.Second},
		"Background": {background: true, timeout: 2 * time.Millisecond},
		"LaterStep":  {call: Call{Continues: true}, timeout: 2 * time.Millisecond},
	} {
		inBubble(t, name, func(t *testing.T) {
			s.serve, s.count, s.after, s.every = parallel(time.Millisecond), 50, 1500*time.Millisecond, 37*time.Millisecond
			offer(t, ForShards("calls"), fivefold(0), s)
			s.wantSuccesses(t, s.count)
		})
	}
}

// A lane that never answers is not overloaded, and leaves room for the others.
func TestQueue_StuckLane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck := fivefold(time.Hour)
		other := &stream{call: Call{Lane: LaneID{Group: 2}}, serve: parallel(10 * time.Millisecond), count: 1000, after: time.Second, timeout: 100 * time.Millisecond}
		offer(t, ForShards("calls"), stuck, other)
		other.wantSuccesses(t, other.count)
		if got := stuck.refused.Load(); got > 0 {
			t.Errorf("%d calls got ErrOverloaded in an outage", got)
		}
	})
}

// Handlers that take long run in any number, even if their lane is busy with fast calls.
func TestQueue_SlowHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fast := &stream{serve: parallel(3 * time.Millisecond), count: 1000, every: time.Millisecond, timeout: time.Second}
		slow := &stream{serve: parallel(700 * time.Millisecond), count: 5000, after: 100 * time.Millisecond, timeout: time.Second}
		offer(t, ForHandlers("calls"), fast, slow)
		fast.wantSuccesses(t, fast.count)
		slow.wantSuccesses(t, slow.count)
	})
}

// A fast handler whose dependency slows down gets as many calls at once as it then needs.
func TestQueue_HandlerSlowsDown(t *testing.T) {
	for name, c := range map[string]struct{ ramp, delay time.Duration }{
		"Suddenly":        {time.Millisecond, 500 * time.Millisecond},
		"Gradually":       {3 * time.Second, 500 * time.Millisecond},
		"ToMostOfItsTime": {5 * time.Second, 1500 * time.Millisecond},
	} {
		inBubble(t, name, func(t *testing.T) {
			from := time.Now().Add(time.Second)
			s := &stream{count: 16_000, every: 500 * time.Microsecond, timeout: 2 * time.Second, serve: func(ctx context.Context) bool {
				slowness := min(max(float64(time.Since(from))/float64(c.ramp), 0.01), 1)
				return syncx.Sleep(ctx, time.Duration(slowness*float64(c.delay)))
			}}
			offer(t, ForHandlers("calls"), s)
			s.wantSuccesses(t, s.count)
		})
	}
}

// A surge is no backlog, even if the handler has become slower just before.
func TestQueue_SurgeMeetsSlowerHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms, timeout = time.Millisecond, 750 * time.Millisecond
		calm := &stream{serve: parallel(220 * ms), count: 90, every: 10 * ms, timeout: timeout}
		slower := &stream{serve: parallel(350 * ms), count: 10, after: 900 * ms, every: 10 * ms, timeout: timeout}
		surge := &stream{serve: parallel(500 * ms), count: 1500, after: time.Second, every: 666 * time.Microsecond, timeout: timeout}
		offer(t, ForHandlers("calls"), calm, slower, surge)
		surge.wantSuccesses(t, surge.count)
	})
}

// Callers that retry at once do not spin, and are no longer refused some time after an overload.
func TestQueue_Retries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, s := New(ForShards("calls"), &base.Refusals{}), fivefold(0)
		var wg sync.WaitGroup
		began := time.Now()
		for i := range 400 {
			wg.Go(func() {
				// The callers that stay wait for about half of their timeout.
				for time.Since(began) < 2*time.Second || i < 125 && time.Since(began) < 16*time.Second {
					s.makeCall(q)
				}
			})
		}
		time.Sleep(14 * time.Second)
		before := s.refused.Load()
		wg.Wait()
		if after := s.refused.Load(); before == 0 || after != before {
			t.Errorf("got %d refusals in 14 s and %d later, want some and then none", before, after-before)
		}
		if before > 30_000 {
			t.Errorf("got %d refusals in 14 s, want about 2,000 a second at most", before)
		}
	})
}

// Two nodes that write in turn must pause too, or a third node would starve.
func TestContention_AlternatingWriters(t *testing.T) {
	var c contention
	pauses := 0
	for i := range uint64(10*shortStreak + 1) {
		if c.wrote(2*i, 2*i+1, time.Millisecond) > 0 {
			pauses++
		}
	}
	if pauses != 10 {
		t.Errorf("got %d pauses, want 10", pauses)
	}
}

// The pause of a refusal ends with the caller's context.
func TestQueue_CancelledRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		began := time.Now()
		err := New(ForShards("writes"), &base.Refusals{}).Refuse(ctx)
		if took := time.Since(began); !IsRefusal(err) || took != time.Millisecond {
			t.Errorf("got %v after %v, want a refusal after 1ms", err, took)
		}
	})
}
