package membership

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// tableWith returns a table that knows the members with the given numbers.
func tableWith(t *testing.T, ids ...int) *table {
	t.Helper()
	self := versionedRecord{Record: record(1, addrOf(1)), revision: 1}
	tab := newTable(self, mustEncode(t, self))
	for _, i := range ids {
		receiveAlive(t, tab, versionedRecord{Record: record(i, "10.0.0.2:7400"), revision: 1})
	}
	return tab
}

func mustEncode(t *testing.T, c versionedRecord) []byte {
	t.Helper()
	b, err := encodeRecord(c)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func receiveAlive(t *testing.T, tab *table, c versionedRecord) {
	t.Helper()
	b := mustEncode(t, c)
	if err := tab.validateAlive(c.ID, b); err != nil {
		t.Fatal(err)
	}
	tab.onAlive(c.ID, b)
}

func state(tab *table, i int) State {
	m, _ := tab.member(testID(i))
	return m.State
}

func TestTable_State(t *testing.T) {
	// A member is Failed only if others report it dead and this node's own ping goes unanswered.
	// See https://github.com/hashicorp/consul/issues/5928.
	t.Run("NeedsBothEvidences", func(t *testing.T) {
		for _, order := range [][]func(*table, string){{(*table).onDown, (*table).onProbeFailed}, {(*table).onProbeFailed, (*table).onDown}} {
			tab := tableWith(t, 2)
			var got []State
			for _, f := range order {
				f(tab, testID(2))
				got = append(got, state(tab, 2))
			}
			if want := []State{Suspect, Failed}; !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
	})
	// A failed member does not become alive merely by answering. It must refute the failure itself.
	t.Run("AnswerDoesNotRevive", func(t *testing.T) {
		tab := tableWith(t, 2)
		tab.onDown(testID(2))
		tab.onProbeAck(testID(2))
		if got := state(tab, 2); got != Suspect {
			t.Errorf("got %v, want suspect", got)
		}
		receiveAlive(t, tab, versionedRecord{Record: record(2, addrOf(2)), revision: 1})
		if got := state(tab, 2); got != Alive {
			t.Errorf("after it cleared itself: got %v, want alive", got)
		}
	})
}

// memberlist reports which of this node's records it is spreading, because it may have dropped the
// latest one.
func TestTable_IsAnnounced(t *testing.T) {
	tab := tableWith(t)
	old := tab.selfRecord()
	next := old
	next.revision++
	tab.setSelf(next, mustEncode(t, next))
	for _, c := range []versionedRecord{old, next} {
		tab.onAlive(c.ID, mustEncode(t, c))
		if got, want := tab.isAnnounced(), c.revision == next.revision; got != want {
			t.Errorf("revision %d of %d is told: got spreads = %v, want %v", c.revision, next.revision, got, want)
		}
	}
}

func TestTable_ValidateAlive(t *testing.T) {
	// A record of an earlier incarnation is refused, and one of an earlier revision changes nothing.
	t.Run("Order", func(t *testing.T) {
		tab := tableWith(t)
		young := versionedRecord{Record: record(2, addrOf(2)).restarted(addrOf(3)), revision: 5}
		receiveAlive(t, tab, young)
		if err := tab.validateAlive(testID(2), mustEncode(t, versionedRecord{Record: record(2, addrOf(2)), revision: 9})); !errors.Is(err, errStale) {
			t.Errorf("earlier incarnation: got %v, want %v", err, errStale)
		}
		before := young
		before.revision, before.Addr = 4, addrOf(4)
		receiveAlive(t, tab, before)
		if addr, _ := tab.addr(testID(2)); addr != young.Addr {
			t.Errorf("address: got %s, want %s", addr, young.Addr)
		}
	})
	// A newer record takes effect immediately, but does not mark the node alive, because it may be
	// old gossip.
	t.Run("NewerRecordDoesNotRevive", func(t *testing.T) {
		tab := tableWith(t, 2)
		tab.onDown(testID(2))
		tab.onProbeFailed(testID(2))
		next := versionedRecord{Record: record(2, addrOf(2)).restarted(addrOf(9)), revision: 1}
		if err := tab.validateAlive(testID(2), mustEncode(t, next)); err != nil {
			t.Fatal(err)
		}
		if m, _ := tab.member(testID(2)); m.State != Failed || m.Addr != addrOf(9) {
			t.Errorf("got %v at %s, want failed at %s", m.State, m.Addr, addrOf(9))
		}
	})
	// Unreadable records are rejected, with one log message per sender however often they arrive.
	// See https://github.com/hashicorp/memberlist/issues/362.
	t.Run("NonsenseIsLoggedOnce", func(t *testing.T) {
		tab := tableWith(t)
		for range 3 {
			if err := tab.validateAlive(testID(2), []byte("nonsense")); !errors.Is(err, errMalformed) {
				t.Errorf("got %v, want %v", err, errMalformed)
			}
		}
		for i := range 10 * maxWarnings {
			_ = tab.validateAlive(testID(i+10), nil)
		}
		if n, _ := tab.takeReports(); len(n) != maxWarnings {
			t.Errorf("got %d notices, want %d", len(n), maxWarnings)
		}
	})
}

// Among processes that claim one node, the latest incarnation wins. Within an incarnation, the
// first process seen wins, whether through gossip or a direct introduction. No number of unknown
// nodes changes that.
func TestTable_Admit(t *testing.T) {
	const gossip, hello = "gossip", "hello"
	steps := []struct {
		how         string
		incarnation uint64
		nonce       uint64
		ok          bool
	}{
		{hello, 2, 7, true}, {hello, 2, 7, true}, {hello, 2, 8, false}, {hello, 1, 7, false}, {gossip, 2, 8, false}, {gossip, 1, 9, false},
		{gossip, 2, 7, true}, {gossip, 3, 9, true}, {hello, 3, 9, true}, {hello, 3, 7, false}, {hello, 2, 7, false}, {gossip, 2, 7, false},
		{hello, 5, 1, true}, {gossip, 3, 9, false}, {gossip, 5, 1, true},
	}
	tab := tableWith(t)
	meet := func(how string, incarnation, nonce uint64) bool {
		if how == hello {
			return tab.admit(testID(2), processID{incarnation, nonce})
		}
		r := record(2, addrOf(2))
		r.Incarnation, r.Nonce = incarnation, nonce
		b := mustEncode(t, versionedRecord{Record: r, revision: 1})
		if tab.validateAlive(r.ID, b) != nil {
			return false
		}
		tab.onAlive(r.ID, b)
		return true
	}
	for _, c := range steps {
		if got := meet(c.how, c.incarnation, c.nonce); got != c.ok {
			t.Errorf("%s of start %d, nonce %d: admitted %v, want %v", c.how, c.incarnation, c.nonce, got, c.ok)
		}
	}
	if m, _ := tab.member(testID(2)); m.Incarnation != 5 || m.Nonce != 1 {
		t.Errorf("the member is start %d, nonce %d, want 5 and 1", m.Incarnation, m.Nonce)
	}
	for i := range 2 * maxMembers {
		if !tab.admit(testID(i+10), processID{1, 1}) {
			t.Fatalf("stranger %d was refused", i)
		}
	}
	if meet(hello, 5, 2) {
		t.Error("strangers made it forget a member's process")
	}
	if len(tab.processes) > maxMembers {
		t.Errorf("it remembers %d processes, want at most %d", len(tab.processes), maxMembers)
	}
	if self := tab.self; !tab.admit(self.ID, self.processID()) || tab.admit(self.ID, processID{self.Incarnation, self.Nonce + 1}) || tab.admit(self.ID, processID{self.Incarnation + 1, self.Nonce}) {
		t.Error("of this node itself only this process counts")
	}
}

func TestTable_Limit(t *testing.T) {
	// At most maxMembers are kept. Members that are gone are evicted to make room, but live members
	// are not. See https://github.com/hashicorp/memberlist/issues/371.
	t.Run("MemberCap", func(t *testing.T) {
		tab := tableWith(t)
		for i := 2; i <= maxMembers; i++ {
			receiveAlive(t, tab, versionedRecord{Record: record(i, addrOf(2)), revision: 1})
		}
		more := versionedRecord{Record: record(maxMembers+1, addrOf(2)), revision: 1}
		if err := tab.validateAlive(more.ID, mustEncode(t, more)); !errors.Is(err, errFull) {
			t.Errorf("all up: got %v, want %v", err, errFull)
		}
		tab.onDown(testID(7))
		receiveAlive(t, tab, more)
		if _, ok := tab.member(testID(7)); ok {
			t.Error("the one that is gone is still there")
		}
		if n := len(tab.members()); n != maxMembers {
			t.Errorf("got %d members, want %d", n, maxMembers)
		}
	})
	// Members that left are forgotten after an hour, failed ones after three days, others never.
	// See https://github.com/grafana/dskit/issues/207.
	t.Run("Forget", func(t *testing.T) {
		tab := tableWith(t, 2, 3, 4)
		receiveAlive(t, tab, versionedRecord{Record: record(3, addrOf(2)), revision: 2, leaving: true})
		tab.onDown(testID(2))
		tab.onDown(testID(3))
		for _, c := range []struct {
			after time.Duration
			left  int
		}{{leftRetention - time.Minute, 4}, {leftRetention + time.Minute, 3}, {failedRetention - time.Minute, 3}, {failedRetention + time.Minute, 2}} {
			tab.prune(time.Now().Add(c.after))
			if n := len(tab.members()); n != c.left {
				t.Errorf("after %v: got %d members, want %d", c.after, n, c.left)
			}
		}
	})
}
