package locks_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Classes of methods. A method that can change a shard's state is either guarded, or releases a
// hold, which no guard may prevent.
const (
	local   = "local"
	reads   = "reads"
	guarded = "guarded"
	returns = "gives back"
)

// classes classifies every exported method of every handle. Add each new method here, and each
// guarded one to writes too.
func classes() map[any]map[string]string {
	hold := func(more map[string]string) map[string]string {
		for _, name := range []string{"Token", "Check", "Done", "Context"} {
			more[name] = local
		}
		return more
	}
	return map[any]map[string]string{
		&node.Shard{}: {
			"ID": local, "Owned": local, "Guarded": local, "In": local, "Stale": local,
			"Get": reads, "List": reads, "Watch": reads, "History": reads, "Locks": reads, "Observe": reads, "Jobs": reads,
			"LocksAfter": reads, "JobsAfter": reads, "Base": reads, "JobsHeld": local, "CompleteJob": guarded,
			"Put": guarded, "Delete": guarded, "CompareAndSwap": guarded, "Txn": guarded, "Update": guarded, "Add": guarded, "DeletePrefix": guarded,
			"Lock": guarded, "TryLock": guarded, "RLock": guarded, "LockAll": guarded, "Semaphore": guarded, "SetPermits": guarded,
			"ForceRelease": guarded, "RequestRevoke": guarded, "Campaign": guarded, "Lead": guarded, "RunOnce": guarded, "ForgetJob": guarded, "Session": guarded,
		},
		&node.Lock{}:       hold(map[string]string{"Shard": local, "Revoked": local, "BeginWork": local, "Unlock": returns}),
		&node.Permit{}:     hold(map[string]string{"Shard": local, "Release": returns}),
		&node.Leadership{}: hold(map[string]string{"Shard": local, "Proclaim": guarded, "Transfer": guarded, "Resign": returns}),
		&node.Run{}:        hold(map[string]string{"Shard": local, "Attempt": local}),
		&node.Session{}:    hold(map[string]string{"Close": returns}),
		node.Ownership{}:   hold(map[string]string{"Shard": local, "Contains": local}),
	}
}

// writes returns a call of every guarded method of Shard, with arguments that would change
// something.
func writes(ctx context.Context, token node.Token) map[string]func(*node.Shard) error {
	return map[string]func(*node.Shard) error{
		"Put":    func(s *node.Shard) error { _, err := s.Put(ctx, "k", []byte("fenced"), nil); return err },
		"Delete": func(s *node.Shard) error { _, err := s.Delete(ctx, "k"); return err },
		"CompareAndSwap": func(s *node.Shard) error {
			_, err := s.CompareAndSwap(ctx, "new", 0, []byte("fenced"), nil)
			return err
		},
		"Put, with a TTL": func(s *node.Shard) error {
			_, err := s.Put(ctx, "new", nil, &node.PutOptions{TTL: time.Minute})
			return err
		},
		"Put, ephemeral": func(s *node.Shard) error {
			_, err := s.Put(ctx, "new", nil, &node.PutOptions{Ephemeral: true})
			return err
		},
		"Txn": func(s *node.Shard) error {
			_, err := s.Txn(ctx, node.Txn{Then: []node.Op{node.PutOp("new", nil, nil), node.DeleteOp("k")}})
			return err
		},
		"Update": func(s *node.Shard) error {
			_, err := s.Update(ctx, "k", func([]byte) ([]byte, error) { return []byte("fenced"), nil })
			return err
		},
		"Typed.Update": func(s *node.Shard) error {
			_, err := node.Typed[int]{Shard: s}.Update(ctx, "new", func(int, bool) (int, error) { return 1, nil })
			return err
		},
		"Add":          func(s *node.Shard) error { _, err := s.Add(ctx, "new", 1); return err },
		"DeletePrefix": func(s *node.Shard) error { _, _, err := s.DeletePrefix(ctx, ""); return err },
		"Lock":         func(s *node.Shard) error { _, err := s.Lock(ctx, "free", nil); return err },
		"Lock, queued": func(s *node.Shard) error { _, err := s.Lock(ctx, "held", nil); return err },
		"Lock, own session": func(s *node.Shard) error {
			_, err := s.Lock(ctx, "free", &node.LockOptions{TTL: time.Minute})
			return err
		},
		"TryLock":       func(s *node.Shard) error { _, err := s.TryLock(ctx, "free", nil); return err },
		"RLock":         func(s *node.Shard) error { _, err := s.RLock(ctx, "free", nil); return err },
		"LockAll":       func(s *node.Shard) error { _, err := s.LockAll(ctx, []string{"free", "free2"}, nil); return err },
		"Semaphore":     func(s *node.Shard) error { _, err := s.Semaphore(ctx, "permits", 3, nil); return err },
		"SetPermits":    func(s *node.Shard) error { return s.SetPermits(ctx, "permits", 5) },
		"ForceRelease":  func(s *node.Shard) error { return s.ForceRelease(ctx, "held", token) },
		"RequestRevoke": func(s *node.Shard) error { return s.RequestRevoke(ctx, "held") },
		"Campaign":      func(s *node.Shard) error { _, err := s.Campaign(ctx, "free", nil); return err },
		"Lead": func(s *node.Shard) error {
			return s.Lead(ctx, "free", func(context.Context, *node.Leadership) error { return nil })
		},
		"RunOnce": func(s *node.Shard) error {
			_, err := s.RunOnce(ctx, "free", nil, func(context.Context, *node.Run) ([]byte, error) { return nil, nil })
			return err
		},
		"CompleteJob": func(s *node.Shard) error { return s.CompleteJob(ctx, "free", nil, 0) },
		"ForgetJob":   func(s *node.Shard) error { return s.ForgetJob(ctx, "done") },
		"Session":     func(s *node.Shard) error { _, err := s.Session(ctx, 0); return err },
	}
}

// acquires reports whether an entry of writes acquires a hold. A hold's own Shard does not fence that.
func acquires(write string) bool {
	method, _, _ := strings.Cut(write, ",")
	return slices.Contains([]string{"Lock", "TryLock", "RLock", "LockAll", "Semaphore", "Campaign", "Lead", "RunOnce", "Session"}, method)
}

// withShard is every hold but a session.
type withShard interface{ Shard() *node.Shard }

// visible returns the state of a shard that other callers can see.
func visible(t *testing.T, s *node.Shard) string {
	t.Helper()
	var b strings.Builder
	for _, key := range []string{"k", "new"} {
		rec, err := s.Get(t.Context(), key)
		fmt.Fprintf(&b, "%s=%q at %d, %v\n", key, rec.Value, rec.Mod, err != nil)
	}
	for info, err := range s.Locks(t.Context(), "") {
		fmt.Fprintf(&b, "%s: permits %d, waiting %d, %v;", info.Name, info.Permits, info.Waiting, err)
		for _, h := range info.Holders {
			fmt.Fprintf(&b, " %d", h.Token)
		}
		b.WriteByte('\n')
	}
	for info, err := range s.Jobs(t.Context(), "") {
		fmt.Fprintf(&b, "job %s: %v, attempt %d, %v\n", info.Name, info.State, info.Attempt, err)
	}
	for l, err := range s.Observe(t.Context(), "free") {
		fmt.Fprintf(&b, "leader %d, %v\n", l.Token, err)
		break
	}
	return b.String()
}

// Every method of every handle is classified, and the next test calls every guarded method of
// Shard. A new method therefore cannot be forgotten.
//
// See https://github.com/temporalio/temporal/pull/12016.
func TestGuard_EveryMethodIsClassified(t *testing.T) {
	for handle, class := range classes() {
		typ := reflect.TypeOf(handle)
		var got []string
		for i := range typ.NumMethod() {
			got = append(got, typ.Method(i).Name)
		}
		var want []string
		for name := range class {
			want = append(want, name)
		}
		slices.Sort(want)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("methods of %v: enter what is new in classes, and in writes if it changes anything (-classified +there):\n%s", typ, diff)
		}
	}
	tried := writes(t.Context(), 0)
	for name, class := range classes() {
		if _, ok := name.(*node.Shard); !ok {
			continue
		}
		for method, c := range class {
			if _, ok := tried[method]; ok != (c == guarded) {
				t.Errorf("Shard.%s is %s: tried through an outdated view: %v", method, c, ok)
			}
		}
	}
}

// Through a view guarded by an outdated hold of any kind, every mutating method returns ErrFenced
// and changes nothing. So does every write through that hold's own Shard.
//
// See https://github.com/temporalio/temporal/pull/12016.
func TestGuard_OutdatedChangesNothing(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx := harness.Within(t, 10*time.Minute)
		former := c.AwaitOwner(1)
		old, ok := c.Node(former).ShardAt(1).Owned()
		if !ok {
			t.Fatal("the owner lost the shard: the test tests nothing")
		}
		c.Isolate(former)
		time.Sleep(8 * time.Second)
		c.Heal()
		c.AwaitReady()
		time.Sleep(30 * time.Second)
		guards := map[string]node.Hold{"Ownership": old}
		i := harness.Others(c, c.AwaitOwner(1))[0]
		s := c.Node(i).ShardAt(1)
		for _, k := range harness.HoldKinds() {
			h, err := k.Acquire(ctx, s, k.Name)
			if err != nil {
				t.Fatalf("%s: %v", k.Name, err)
			}
			for name, write := range map[string]func(*node.Shard) error{"Put": writes(ctx, 0)["Put"], "Delete": writes(ctx, 0)["Delete"]} {
				if err := write(s.Guarded(h.Hold)); err != nil {
					t.Errorf("%s guarded by a current %s: %v", name, k.Name, err)
				}
			}
			if err := h.Release(ctx); err != nil {
				t.Fatalf("%s: release: %v", k.Name, err)
			}
			guards[k.Name] = h.Hold
		}
		harness.MustPut(t, s, "k", "v")
		l := harness.MustLock(t, s, "held")
		if _, err := s.Semaphore(ctx, "permits", 3, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := s.RunOnce(ctx, "done", nil, func(context.Context, *node.Run) ([]byte, error) { return nil, nil }); err != nil {
			t.Fatal(err)
		}
		before := visible(t, s)
		for kind, h := range guards {
			for name, write := range writes(ctx, l.Token()) {
				harness.WantErr(t, name+" guarded by an outdated "+kind, write(s.Guarded(h)), node.ErrFenced)
				harness.WantErr(t, name+" guarded by a current lock and an outdated "+kind, write(s.Guarded(l).Guarded(h)), node.ErrFenced)
				if holder, ok := h.(withShard); ok && !acquires(name) {
					harness.WantErr(t, name+" through the Shard of an outdated "+kind, write(holder.Shard()), node.ErrFenced)
					harness.WantErr(t, name+" through a stale view of that Shard", write(holder.Shard().Stale(time.Second)), node.ErrFenced)
				}
			}
		}
		for name, write := range writes(ctx, l.Token()) {
			harness.WantErr(t, name+" through a Shard that its own outdated hold guards", write(old.Shard().Guarded(old)), node.ErrFenced)
			if !acquires(name) {
				harness.WantErr(t, name+" through an outdated Shard that a current lock guards", write(old.Shard().Guarded(l)), node.ErrFenced)
			}
		}
		time.Sleep(time.Second)
		if after := visible(t, s); after != before {
			t.Errorf("outdated guards changed\n%sto\n%s", before, after)
		}
		select {
		case <-l.Revoked():
			t.Error("an outdated guard revoked a lock")
		default:
		}
	})
}

// A hold acquired through a guarded view stays guarded. Once the guard is outdated, Proclaim,
// Transfer and the completion of a run are rejected and change nothing. Releasing still works.
//
// See https://github.com/temporalio/temporal/pull/12016.
func TestGuard_IsInheritedByGrants(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx := harness.Within(t, 10*time.Minute)
		i := harness.Others(c, c.AwaitOwner(1))[0]
		s, other := c.Node(i).ShardAt(1), c.Node(c.AwaitOwner(1)).ShardAt(1)
		g := harness.MustLock(t, s, "guard")
		v := s.Guarded(g)
		led, err := v.Campaign(ctx, "e", []byte("first"))
		if err != nil {
			t.Fatal(err)
		}
		p, err := v.Semaphore(ctx, "p", 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := led.Proclaim(ctx, []byte("second")); err != nil {
			t.Errorf("proclaim under a current guard: %v", err)
		}
		next := make(chan *node.Leadership, 1)
		go func() { // stops when it leads
			l, err := other.Campaign(ctx, "e", []byte("next"))
			if err != nil {
				t.Errorf("campaign: %v", err)
			}
			next <- l
		}()
		time.Sleep(time.Second)
		_, err = v.RunOnce(ctx, "job", nil, func(context.Context, *node.Run) ([]byte, error) {
			if err := g.Unlock(ctx); err != nil {
				t.Errorf("unlock: %v", err)
			}
			return []byte("fenced"), nil
		})
		harness.WantErr(t, "record of a run", err, node.ErrFenced)
		if _, err := other.RunOnce(harness.Within(t, time.Second), "job", nil, func(_ context.Context, r *node.Run) ([]byte, error) { return nil, nil }); err != nil {
			t.Errorf("the job after a refused record: %v", err)
		}
		harness.WantErr(t, "proclaim", led.Proclaim(ctx, []byte("fenced")), node.ErrFenced)
		harness.WantErr(t, "transfer", led.Transfer(ctx, c.Node(c.AwaitOwner(1)).ID()), node.ErrFenced)
		for l := range other.Observe(ctx, "e") {
			if l.Token != led.Token() || string(l.Value) != "second" {
				t.Errorf("after refused changes token %d leads with %q, want %d with second", l.Token, l.Value, led.Token())
			}
			break
		}
		if err := led.Resign(ctx); err != nil {
			t.Errorf("resign: %v", err)
		}
		if err := p.Release(ctx); err != nil {
			t.Errorf("release: %v", err)
		}
		if l := <-next; l != nil && l.Token() <= led.Token() {
			t.Errorf("token of the next: got %d after %d", l.Token(), led.Token())
		}
	})
}

// A caller that waits through a guarded view gets no grant after the guard ends, although the guard
// was current when the wait began. The next waiter gets the grant.
//
// See https://github.com/temporalio/temporal/pull/12016.
func TestGuard_EndsWhileWaiting(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx := harness.Within(t, time.Minute)
		s, other := c.Node(0).ShardAt(1), c.Node(1).ShardAt(1)
		g, held := harness.MustLock(t, s, "guard"), harness.MustLock(t, other, "x")
		got := make(chan error, 1)
		go func() { // stops when it is refused
			_, err := s.Guarded(g).Lock(ctx, "x", nil)
			got <- err
		}()
		time.Sleep(time.Second)
		if err := errors.Join(g.Unlock(ctx), held.Unlock(ctx)); err != nil {
			t.Fatal(err)
		}
		harness.WantErr(t, "lock that waited while its guard ended", <-got, node.ErrFenced)
		harness.MustLock(t, other, "x")
	})
}

// The guard ends during a wait, and the reply that reports the wait is lost, so the grant is the
// first reply to arrive. The caller still gets no grant.
//
// See https://github.com/temporalio/temporal/pull/12016.
func TestGuard_EndsWhileWaiting_ReplyIsLost(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx := harness.Within(t, time.Minute)
		owner, i := c.AwaitOwner(1), harness.AddClient(c)
		s, other := c.Node(i).ShardAt(1), c.Node((owner+1)%3).ShardAt(1)
		g, held := harness.MustLock(t, s, "guard"), harness.MustLock(t, other, "x")
		c.PartitionOneWay(owner, i)
		got, unlocked := make(chan error, 1), make(chan error, 1)
		go func() { // stops when it is refused
			_, err := s.Guarded(g).Lock(ctx, "x", nil)
			got <- err
		}()
		time.Sleep(300 * time.Millisecond)
		go func() { unlocked <- g.Unlock(ctx) }() // stops when it is answered
		time.Sleep(300 * time.Millisecond)
		if err := held.Unlock(ctx); err != nil {
			t.Fatal(err)
		}
		harness.WantErr(t, "lock that was granted after its guard had ended", <-got, node.ErrFenced)
		if err := <-unlocked; err != nil {
			t.Error(err)
		}
		harness.MustLock(t, other, "x")
	})
}
