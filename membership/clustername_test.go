package membership

import (
	"bytes"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/transport/secure"
)

func named(name, cluster string) func(*Config) {
	return func(c *Config) { c.ClusterName, c.Self.Cluster = name, cluster }
}

// logBuffer collects the warnings of one node.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logBuffer) attach(c *Config) {
	c.Logger = hclog.New(&hclog.LoggerOptions{Output: &l.buf, Mutex: &l.mu, Level: hclog.Warn})
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.ReplaceAll(l.buf.String(), `\"`, `"`)
}

// Nodes with different names do not see each other, and each side logs one line with the cause.
func TestClusterName_Separates(t *testing.T) {
	for _, c := range []struct{ ours, theirs, joinerSays string }{
		{"billing", "search", `the peer has the cluster name "billing", and this node has the cluster name "search"`},
		{"billing", "", `the peer has the cluster name "billing", and this node has no cluster name`},
		{"", "search", `the peer has no cluster name, and this node has the cluster name "search"`},
	} {
		withCluster(t, func(t *testing.T, w *testCluster) {
			var seedLog, joinerLog logBuffer
			seed := w.start(record(1, addrOf(1)), nil, named(c.ours, testID(100)), seedLog.attach)
			joiner := w.start(record(2, addrOf(2)), []string{addrOf(1)}, named(c.theirs, ""), joinerLog.attach)
			time.Sleep(time.Minute)
			for s, log := range map[*testNode]string{seed: seedLog.String(), joiner: joinerLog.String()} {
				if len(s.Members()) != 1 || s.Stats().ClusterNameMismatches < 2 {
					t.Errorf("%+v: %s has members %v and %+v", c, s.Self().Name, states(s), s.Stats())
				}
				if strings.Count(log, "\n") != 1 || !strings.Contains(log, "different ClusterName") {
					t.Errorf("%+v: %s logged %q, want one line about ClusterName", c, s.Self().Name, log)
				}
			}
			if got := joinerLog.String(); !strings.Contains(got, c.joinerSays) {
				t.Errorf("the joiner logged %q, want %q", got, c.joinerSays)
			}
		})
	}
}

// A cluster adopts a name node by node, and then refuses unnamed newcomers.
func TestClusterName_Adoption(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		seeds := []string{addrOf(1), addrOf(2), addrOf(3)}
		sites := w.startAll(3, named("", testID(100)))
		for i := range sites {
			sites[i].kill()
			sites[i] = w.start(sites[i].Self().restarted(addrOf(i+1)), seeds, named("billing", testID(100)))
			w.until(2*time.Second, "all see each other", func() bool { return converged(sites) })
		}
		w.start(record(4, addrOf(4)), seeds)
		time.Sleep(20 * time.Second)
		if got := states(sites[0]); len(got) != 3 {
			t.Errorf("got members %v, want the unnamed newcomer refused", got)
		}
	})
}

// A node that accepts two others does not introduce them to each other.
func TestClusterName_JoinUnnamedIsNoBridge(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		unnamed := w.start(record(1, addrOf(1)), nil)
		var both []*testNode
		for i, name := range []string{"billing", "search"} {
			s := w.start(record(2+i, addrOf(2+i)), []string{addrOf(1)}, named(name, ""), func(c *Config) { c.JoinUnnamed = true })
			w.until(10*time.Second, "it joins the unnamed node", func() bool { return converged([]*testNode{unnamed, s}) })
			both = append(both, s)
		}
		time.Sleep(30 * time.Second)
		for _, s := range both {
			if got := states(s); len(got) != 2 {
				t.Errorf("%s has members %v, want itself and n1", s.Self().Name, got)
			}
		}
	})
}

// The phase and the name take at most 8 bytes of a record, and none if they are not in use.
func TestRecord_SecurityField(t *testing.T) {
	plain := versionedRecord{Record: record(1, addrOf(1)), revision: 1}
	if got := encodeSecurity(plain.Security, plain.clusterNameTag); got != nil {
		t.Errorf("plaintext without a name: got %x, want nothing", got)
	}
	secured := plain
	secured.Security, secured.clusterNameTag = secure.Rotating, newClusterNameTag(Config{ClusterName: "billing", JoinUnnamed: true})
	b := mustEncode(t, secured)
	if got := len(b) - len(mustEncode(t, plain)); got != 8 {
		t.Errorf("the record grew by %d bytes, want 8", got)
	}
	if got, err := decodeRecord(b); err != nil || got.Security != secured.Security || got.clusterNameTag != secured.clusterNameTag {
		t.Errorf("got %v, %+v, %v; want %v, %+v", got.Security, got.clusterNameTag, err, secured.Security, secured.clusterNameTag)
	}
}
