//go:build integration

package locks_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// sizes records the largest entries that were proposed.
type sizes struct {
	mu              sync.Mutex // guards the fields below
	bytes, sessions int
}

func (z *sizes) note(e *fsmpb.Entry) {
	sessions := 0
	for _, op := range e.GetBatch().GetOps() {
		if op.GetRelease() != nil {
			return // the last entry of an owner: nothing waits behind it but the next one
		}
		sessions += len(op.GetRenew().GetIds()) + len(op.GetCheckpoint().GetSessions()) + len(op.GetEndSessions().GetIds())
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	z.bytes, z.sessions = max(z.bytes, proto.Size(e)), max(z.sessions, sessions)
}

// 5,000 sessions of one shard are renewed, survive a change of owner, and then expire.
// No entry except a release covers more than 256 sessions or exceeds 32
// KiB. A put waits behind only a few such entries, and no session is lost early.
func TestSession_Thousands(t *testing.T) {
	t.Run("Owner", func(t *testing.T) { thousandsOfSessions(t, harness.OwnerRenews) })
	t.Run("Voters", func(t *testing.T) { thousandsOfSessions(t, harness.VotersRenew) })
}

func thousandsOfSessions(t *testing.T, renewals func(int, *env.Env)) {
	const ttl, workers = 10 * time.Second, 50
	count := harness.UnderRace(5000, 500)
	var z sizes
	harness.RunGatedIn(t, renewals, nil, func(t *testing.T, h *harness.Gated) {
		holder := harness.AddClient(h.Cluster)
		owner := h.AwaitOwner(1)
		s := h.Node(holder).ShardAt(1)
		var wg sync.WaitGroup
		for range workers {
			wg.Go(func() { // stops when its part is opened
				for range count / workers {
					if _, err := s.Session(t.Context(), ttl); err != nil {
						t.Errorf("open session: %v", err)
						return
					}
				}
			})
		}
		wg.Wait()
		for i := range 3 {
			h.Gates[i].OnPropose(func(e *fsmpb.Entry, next func() error) error {
				z.note(e)
				return next()
			})
		}
		other := h.Node((owner + 1) % 3).ShardAt(1)
		puts := func(what string, d, most time.Duration) {
			t.Helper()
			var slowest time.Duration
			for began := time.Now(); time.Since(began) < d; time.Sleep(harness.UnderRace(50*time.Millisecond, 200*time.Millisecond)) {
				at := time.Now()
				harness.MustPut(t, other, "k", "v")
				slowest = max(slowest, time.Since(at))
			}
			if slowest > most {
				t.Errorf("while sessions are %s: a put took %v, want %v at most", what, slowest, most)
			}
		}
		puts("renewed in memory", ttl/2, 50*time.Millisecond)
		_ = harness.Inspect(h.Node(owner)).Transfer(1, h.Node((owner+1)%3).ID()) // nobody has told the next owner of any silence
		h.AwaitOwnedBy(1, (owner+1)%3)
		puts("renewed through the log", ttl, 200*time.Millisecond)
		if st := h.Node(holder).Stats(); st.Sessions < count || st.SessionsLost != 0 {
			t.Errorf("after the change of owners: got %d sessions and %d lost, want %d and none", st.Sessions, st.SessionsLost, count)
		}
		h.Isolate(holder)
		puts("ended", ttl*3/2, 50*time.Millisecond)
		if got := harness.Total(h.Cluster, harness.SessionsExpired); int(got) < count {
			t.Errorf("sessions ended: got %d, want %d", got, count)
		}
	})
	if z.sessions > 256 || z.sessions < 100 || z.bytes > 32<<10 {
		t.Errorf("the largest entries are on %d sessions and of %d bytes, want 100 to 256 and 32 KiB at most", z.sessions, z.bytes)
	}
}

// When a node dies and its sessions end together, their ephemeral records are not all deleted in
// one write. Each entry stays within its limit of deletions.
func TestSession_ManyEphemeral(t *testing.T) {
	const sessions, records, most = 30, 10, 128
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		holder := harness.Others(c, owner)[0]
		s := c.Node(holder).ShardAt(1)
		last := harness.MustPut(t, s, "first", "")
		for i := range sessions {
			x, err := s.Session(t.Context(), 0)
			if err != nil {
				t.Fatal(err)
			}
			var puts []node.Op
			for k := range records {
				puts = append(puts, node.PutOp(fmt.Sprint("e/", i, "/", k), nil, &node.PutOptions{Ephemeral: true}))
			}
			res, err := s.In(x).Txn(t.Context(), node.Txn{Then: puts})
			if err != nil {
				t.Fatal(err)
			}
			last = res.Revision
		}
		time.Sleep(10 * time.Second) // all are renewed together
		c.Kill(holder)
		deleted, total := map[node.Revision]int{}, 0
		for e, err := range c.Node(owner).ShardAt(1).Watch(harness.Within(t, time.Minute), "e/", &node.WatchOptions{From: last + 1}) {
			if err != nil {
				t.Fatalf("after %d of %d records: %v", total, sessions*records, err)
			}
			deleted[e.Revision]++
			total++
			if total == sessions*records {
				break
			}
		}
		for revision, n := range deleted {
			if n > most {
				t.Errorf("revision %d deletes %d records, want %d at most", revision, n, most)
			}
		}
	})
}
