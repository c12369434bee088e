package fsm

import (
	"fmt"
	"testing"
)

// At every revision, single keys and ranges have the model's records and count.
func TestMachine_List_CountsAndSingleKeys(t *testing.T) {
	p := newPast(t, 97, 0)
	for range 300 {
		p.step()
		now := p.m.Revision()
		for at := now; at > 0 && at+8 > now && at >= p.m.Oldest(); at-- {
			queries := []ListQuery{p.query(at)}
			for _, key := range []string{"k", "l", "l/1", "m/1/2"} {
				queries = append(queries, ListQuery{From: []byte(key), To: []byte(key + "\x00"), At: at})
			}
			for _, q := range queries {
				q.Count = true
				want, _ := p.list(q, at)
				all, _ := p.list(ListQuery{From: q.From, To: q.To}, at)
				got, err := p.m.List(q)
				if err != nil || got.Count != len(all) || !sameRecords(got.Records, want) {
					t.Fatalf("%+v: got %+v, %v, want %+v and a count of %d", q, got, err, want, len(all))
				}
			}
		}
	}
}

// A listing finds a deleted key after the machine has forgotten the deletion.
func TestMachine_List_ForgottenDeletion(t *testing.T) {
	s := owned(t)
	s.do(putOp("a", "1"), prefixOp("a"))
	for i := range 2 * maxDeletionBytes / MaxKey {
		s.do(putOp(fmt.Sprintf("b%01000d", i), ""), prefixOp("b"))
	}
	page, err := s.m.List(ListQuery{To: []byte("b"), At: 1})
	if err != nil || len(page.Records) != 1 {
		t.Errorf("got %+v, %v, want the record a", page, err)
	}
	if got := s.m.deletions.size; got > maxDeletionBytes+2*MaxKey {
		t.Errorf("got %d bytes of deleted keys, want about %d at most", got, maxDeletionBytes)
	}
}

// BenchmarkMachine_ListFew measures listings that return few of 50,000 records.
func BenchmarkMachine_ListFew(b *testing.B) {
	const key = "key/000000"
	run := func(name string, m *Machine, q ListQuery) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if page, err := m.List(q); err != nil || len(page.Records) == 0 {
					b.Fatal(page, err)
				}
			}
		})
	}
	m := filled(b, 50_000, 0)
	run("key-50000-changes-ago", m, ListQuery{From: []byte(key), To: []byte(key + "\x00"), At: 1})
	run("prefix-50000-changes-ago", m, ListQuery{From: []byte(key), To: Successor([]byte(key)), At: 1})
	run("count", m, ListQuery{Limit: 10, Count: true})

	s := newShard(b, Options{Lag: 1 << 20})
	s.claim("a", 1)
	s.do(putOp(key, "value"))
	if err := s.m.Sync(); err != nil {
		b.Fatal(err)
	}
	q := ListQuery{From: []byte(key), To: Successor([]byte(key))}
	run("no-pending-writes", s.m, q)
	for i := range 256 {
		s.raw(batchEntry(s.stamp, putOp(fmt.Sprint("other/", i), "value")))
	}
	run(fmt.Sprintf("%d-pending-writes", len(s.m.loadPending())), s.m, q)
}
