package bootstrap

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/memnet"
)

// candidate is a Bootstrapper that has no peers.
type candidate struct {
	*Bootstrapper
	close func() error // closes the data directory
}

// newCandidate returns a candidate with Bootstrap 3 whose data directory is on fs.
func newCandidate(t *testing.T, fs vfs.FS) *candidate {
	t.Helper()
	var rt *base.Runtime
	c := base.Config{Dir: "/data", Bootstrap: 3, BootstrapShards: 16, BootstrapReplicas: 3}
	rt = base.NewRuntime(c, &env.Env{FS: fs}, hclog.NewNullLogger(), func(err error) { rt.BeginStop(err) })
	dir, err := datadir.Open(rt.Env, c.Dir, rt.MaxFormat())
	if err != nil {
		t.Fatalf("open directory: %v", err)
	}
	rt.ID = owner.ID{Node: dir.State().ID, Incarnation: dir.State().Incarnation}
	n := &candidate{New(rt, dir, &peer.Client{Gossip: gossipOf(t, "")}), sync.OnceValue(dir.Close)}
	t.Cleanup(func() { _ = n.close() })
	return n
}

// gossipOf returns a membership whose only member is another node, which belongs to the given
// cluster or, if that is empty, to none.
func gossipOf(t *testing.T, cluster string) *membership.Membership {
	t.Helper()
	e, err := memnet.New(memnet.Options{}).Listen("127.0.0.1:7400")
	if err != nil {
		t.Fatal(err)
	}
	m, err := membership.Open(membership.Config{
		Self:      membership.Record{ID: uuid.NewString(), Addr: e.Addr(), Incarnation: 1, Nonce: 1, Cluster: cluster, MinVersion: 1, MaxVersion: 1},
		Transport: e,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(m.Close(), e.Close()) })
	return m
}

// afterCrash returns the state that the directory would have after a power loss at this instant.
func afterCrash(t *testing.T, fs *vfs.MemFS) *datadir.State {
	t.Helper()
	dir, err := datadir.Open(&env.Env{FS: fs.CrashClone(vfs.CrashCloneCfg{})}, "/data", fsm.Version)
	if err != nil {
		t.Fatalf("read the directory after a crash: %v", err)
	}
	defer dir.Close()
	return dir.State()
}

// planFor is a plan of three nodes, n among them.
func planFor(n *candidate) *wire.Plan {
	nodes := []string{n.rt.ID.Node, uuid.NewString(), uuid.NewString()}
	slices.Sort(nodes)
	return newPlan(n.rt.Config, n.rt.MaxFormat(), nodes)
}

func ask(t *testing.T, n *candidate, p *wire.Plan) *wire.PlanReply {
	t.Helper()
	r, err := n.Answer(&wire.PlanRequest{Plan: p})
	if err != nil {
		t.Fatalf("answer: %v", err)
	}
	if r.GetNode() != n.rt.ID.Node {
		t.Errorf("answer in the name of %q, want %q", r.GetNode(), n.rt.ID.Node)
	}
	return r
}

// A node stores one plan and permanently refuses all others. Its answer is durable before it is
// sent.
func TestBootstrapper_Answer(t *testing.T) {
	for name, c := range map[string]struct {
		before  func(t *testing.T, n *candidate, p *wire.Plan) // p: the plan that is asked for then
		stored  bool
		founded bool
	}{
		"nothing stored": {before: func(*testing.T, *candidate, *wire.Plan) {}, stored: true},
		"the same plan":  {before: func(t *testing.T, n *candidate, p *wire.Plan) { ask(t, n, p) }, stored: true},
		"another plan":   {before: func(t *testing.T, n *candidate, _ *wire.Plan) { ask(t, n, planFor(n)) }},
		"refused before, free now": {before: func(t *testing.T, n *candidate, p *wire.Plan) {
			first := planFor(n)
			ask(t, n, first)
			ask(t, n, p)
			n.dropPlan(first)
		}},
		"dropped before": {before: func(t *testing.T, n *candidate, p *wire.Plan) {
			ask(t, n, p)
			n.dropPlan(p)
		}},
		"forgotten before": {before: func(t *testing.T, n *candidate, p *wire.Plan) {
			ask(t, n, p)
			if err := errors.Join(n.close(), datadir.ForgetPlan(n.rt.Env, "/data")); err != nil {
				t.Fatal(err)
			}
			*n = *newCandidate(t, n.rt.Env.FS)
		}},
		"a cluster of another plan": {before: func(_ *testing.T, n *candidate, _ *wire.Plan) { n.adopt(planFor(n)) }, founded: true},
		"the cluster of the plan":   {before: func(_ *testing.T, n *candidate, p *wire.Plan) { n.adopt(p) }, stored: true, founded: true},
		"a plan without this node":  {before: func(_ *testing.T, n *candidate, p *wire.Plan) { replaceNode(p, n.rt.ID.Node, uuid.NewString()) }},
		"another number of shards":  {before: func(_ *testing.T, n *candidate, _ *wire.Plan) { n.rt.Config.BootstrapShards = 3 }},
		"another goal of replicas":  {before: func(_ *testing.T, n *candidate, _ *wire.Plan) { n.rt.Config.BootstrapReplicas = 5 }},
		"another Bootstrap":         {before: func(_ *testing.T, n *candidate, _ *wire.Plan) { n.rt.Config.Bootstrap = 5 }},
		"no Bootstrap":              {before: func(_ *testing.T, n *candidate, _ *wire.Plan) { n.rt.Config.Bootstrap = 0 }},
		"a format that is too new":  {before: func(_ *testing.T, _ *candidate, p *wire.Plan) { p.Format = 99 }},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			n := newCandidate(t, fs)
			p := planFor(n)
			c.before(t, n, p)
			for range 2 { // asked again, it says the same
				r := ask(t, n, p)
				if r.GetStored() != c.stored || r.GetFounded() != c.founded {
					t.Errorf("stored = %v, founded = %v, want %v, %v", r.GetStored(), r.GetFounded(), c.stored, c.founded)
				}
				st := afterCrash(t, fs)
				if kept := st.Plan.GetId() == p.GetId(); kept != c.stored {
					t.Errorf("after a crash the plan is stored: %v, want %v", kept, c.stored)
				}
				if kept := slices.Contains(st.Refused, p.GetId()) || st.Founded && !c.stored; kept == c.stored {
					t.Errorf("after a crash the plan is refused: %v, want %v", kept, !c.stored)
				}
			}
		})
	}
}

func replaceNode(p *wire.Plan, old, id string) {
	p.Nodes[slices.Index(p.Nodes, old)] = id
	for _, set := range p.GetSets() {
		for _, r := range set.GetReplicas() {
			if r.GetNode() == old {
				r.Node = id
			}
		}
	}
}

// A node that knows of a cluster neither stores nor refuses a new plan. Its earlier answers stand.
func TestBootstrapper_AnswerHeard(t *testing.T) {
	fs := vfs.NewCrashableMem()
	n := newCandidate(t, fs)
	p, q := planFor(n), planFor(n)
	noCluster, withCluster := n.peers.Gossip, gossipOf(t, uuid.NewString())
	n.peers.Gossip = withCluster
	if r, err := n.Answer(&wire.PlanRequest{Plan: p}); err == nil {
		t.Errorf("got %v, want an error", r)
	}
	if st := afterCrash(t, fs); st.Plan != nil || len(st.Refused) > 0 {
		t.Errorf("stored %v, refused %v", st.Plan, st.Refused)
	}
	n.peers.Gossip = noCluster
	if !ask(t, n, p).GetStored() {
		t.Error("it is refused when the cluster is forgotten")
	}
	n.peers.Gossip = withCluster
	if r, err := n.Answer(&wire.PlanRequest{Plan: p}); err != nil || !r.GetStored() {
		t.Errorf("the stored plan: got %v, %v", r, err)
	}
	if r, err := n.Answer(&wire.PlanRequest{Plan: q}); err != nil || r.GetStored() || r.GetPlan().GetId() != p.GetId() {
		t.Errorf("another plan: got %v, %v, want a refusal with the stored one", r, err)
	}
}

// In any order of requests, drops and crashes, a refused plan is never stored, a stored plan stays
// until it is dropped, and at most one plan is stored.
func TestBootstrapper_AnswerAnyOrder(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 30 {
		fs := vfs.NewCrashableMem()
		n := newCandidate(t, fs)
		plans := []*wire.Plan{planFor(n), planFor(n), planFor(n)}
		said := map[string]bool{} // by plan: stored; absent: never asked
		for range 40 {
			p := plans[rng.IntN(len(plans))]
			switch rng.IntN(4) {
			case 0:
				fs = fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
				n = newCandidate(t, fs)
			case 1:
				n.dropPlan(p)
				if said[p.GetId()] {
					said[p.GetId()] = false
				}
			default:
				stored := ask(t, n, p).GetStored()
				if before, asked := said[p.GetId()]; asked && stored != before {
					t.Fatalf("plan stored: %v, after the answer %v", stored, before)
				}
				said[p.GetId()] = stored
			}
			count := 0
			for _, stored := range said {
				if stored {
					count++
				}
			}
			if count > 1 {
				t.Fatalf("%d plans are stored at a time", count)
			}
		}
	}
}

// A node that cannot write a plan returns an error, fails with the disk's error and stores nothing.
func TestBootstrapper_AnswerDiskFails(t *testing.T) {
	errDisk := errors.New("disk is broken")
	for name, op := range map[string]errorfs.OpKind{"create": errorfs.OpCreate, "write": errorfs.OpFileWrite, "sync": errorfs.OpFileSync, "rename": errorfs.OpRename} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			toggle := &errorfs.Toggle{Injector: errorfs.InjectorFunc(func(o errorfs.Op) error {
				if o.Kind == op {
					return errDisk
				}
				return nil
			})}
			n := newCandidate(t, errorfs.Wrap(fs, toggle))
			p := planFor(n)
			toggle.On()
			if r, err := n.Answer(&wire.PlanRequest{Plan: p}); err == nil {
				t.Errorf("answer without a disk: got %v, want an error", r)
			}
			if !errors.Is(n.rt.Err(), errDisk) {
				t.Errorf("the node's error: got %v, want the disk's", n.rt.Err())
			}
			if st := afterCrash(t, fs); st.Plan != nil || n.dir.State().Plan != nil {
				t.Errorf("a plan is stored: on disk %v, in memory %v", st.Plan, n.dir.State().Plan)
			}
		})
	}
}

// A plan that Raft could not start, or panics on, is refused as unreadable, and changes nothing.
func TestBootstrapper_AnswerBadPlan(t *testing.T) {
	n := newCandidate(t, vfs.NewCrashableMem())
	before := n.dir.State()
	for name, change := range badPlans() {
		p := planFor(n)
		change(p)
		if r, err := n.Answer(&wire.PlanRequest{Plan: p}); err == nil {
			t.Errorf("%s: got %v, want an error", name, r)
		}
	}
	if _, err := n.Answer(&wire.PlanRequest{}); err == nil {
		t.Error("no plan: got nil, want an error")
	}
	if d := cmp.Diff(before, n.dir.State()); d != "" {
		t.Errorf("identity changed: %s", d)
	}
}

func badPlans() map[string]func(*wire.Plan) {
	return map[string]func(*wire.Plan){
		"no id":             func(p *wire.Plan) { p.Id = "" },
		"no cluster":        func(p *wire.Plan) { p.Cluster = "" },
		"no shards":         func(p *wire.Plan) { p.Shards, p.Sets = 0, p.Sets[:1] },
		"too many shards":   func(p *wire.Plan) { p.Shards = 1 << 31 },
		"a set too few":     func(p *wire.Plan) { p.Sets = p.Sets[1:] },
		"an empty set":      func(p *wire.Plan) { p.Sets[3].Replicas = nil },
		"replica 0":         func(p *wire.Plan) { p.Sets[3].Replicas[1].Id = 0 },
		"a replica twice":   func(p *wire.Plan) { p.Sets[3].Replicas[1].Id = p.Sets[3].Replicas[0].Id },
		"a node twice":      func(p *wire.Plan) { p.Sets[3].Replicas[1].Node = p.Sets[3].Replicas[0].Node },
		"an unknown node":   func(p *wire.Plan) { p.Sets[3].Replicas[1].Node = uuid.NewString() },
		"a node of no name": func(p *wire.Plan) { p.Sets[3].Replicas[1].Node = "" },
	}
}

// ForgetPlan drops a pending plan and durably refuses it. It rejects a missing, running or
// bootstrapped directory.
func TestForgetPlan(t *testing.T) {
	fs := vfs.NewCrashableMem()
	e := &env.Env{FS: fs, Clock: env.NewVirtual(time.Now())}
	if err := datadir.ForgetPlan(e, "/data"); !errors.Is(err, base.ErrInvalid) {
		t.Errorf("no directory: got %v, want ErrInvalid", err)
	}
	if names, err := fs.List("/"); err != nil || len(names) > 0 {
		t.Errorf("no directory: it made %v, %v", names, err)
	}
	n := newCandidate(t, fs)
	p := planFor(n)
	if err := datadir.ForgetPlan(e, "/data"); !errors.Is(err, base.ErrDirLocked) {
		t.Errorf("running node: got %v, want ErrDirLocked", err)
	}
	ask(t, n, p)
	n.close()
	if err := datadir.ForgetPlan(e, "/data"); err != nil {
		t.Fatalf("forget: %v", err)
	}
	if st := afterCrash(t, fs); st.Plan != nil || !slices.Contains(st.Refused, p.GetId()) {
		t.Errorf("after forgetting and a crash: plan %v, refused %v", st.Plan, st.Refused)
	}
	if err := datadir.ForgetPlan(e, "/data"); !errors.Is(err, base.ErrInvalid) {
		t.Errorf("no plan: got %v, want ErrInvalid", err)
	}
	n = newCandidate(t, fs)
	if ask(t, n, p).GetStored() {
		t.Error("the forgotten plan is stored again")
	}
	n.adopt(planFor(n))
	n.close()
	err := datadir.ForgetPlan(e, "/data")
	if !errors.Is(err, base.ErrInvalid) || !strings.Contains(err.Error(), n.dir.State().Plan.GetCluster()) {
		t.Errorf("founded cluster: got %v, want ErrInvalid with the cluster", err)
	}
	if st := afterCrash(t, fs); !st.Founded || !proto.Equal(st.Plan, n.dir.State().Plan) {
		t.Errorf("founded cluster: it changed to %v", cmp.Diff(n.dir.State().Plan, st.Plan, protocmp.Transform()))
	}
}
