package fsm

import (
	"bytes"
	"errors"
	"io"
	"testing"
)

// pair is a record of a snapshot.
type pair struct{ suffix, value []byte }

// pairs returns the records of a machine's snapshot.
func pairs(t testing.TB, m *Machine) (all []pair) {
	t.Helper()
	d, err := newSnapshotDecoder(bytes.NewReader(stream(t, m)), Version)
	for err == nil {
		var suffix, value []byte
		suffix, value, err = d.record()
		if err == nil {
			all = append(all, pair{bytes.Clone(suffix), bytes.Clone(value)})
		}
	}
	if err != io.EOF {
		t.Fatal(err)
	}
	return all
}

// A snapshot whose records, sessions and history are inconsistent is rejected and leaves the state
// unchanged. The same snapshot reassembled without damage is accepted.
func TestMachine_Restore_CorruptRecords(t *testing.T) {
	s, id := stocked(t)
	s.do(prefixOp("p/"))
	sp := s.m.keyspace.gen
	key := func(b []byte) string { return string(b[prefixLen:]) }
	change := func(rev Revision, n uint32) string { return key(sp.changeKey(nil, rev, n)) }
	record := func(k string) string { return key(sp.recordKey(nil, []byte(k))) }
	counted := func(c counters) func([]byte) []byte { return func([]byte) []byte { return appendCounters(nil, c) } }
	c := s.m.state.counters
	c.oldest = 2
	late, early := c, c
	late.revision, early.revision = c.revision+1, c.revision-1
	remade := func(rec Record) func([]byte) []byte { return func([]byte) []byte { return appendRecord(nil, &rec) } }
	gone := func([]byte) []byte { return nil }
	old := Record{Create: 1, Mod: 1, Version: 1}
	changed := func(old, rec *Record) func([]byte) []byte {
		e := edit{key: []byte("n")}
		if old != nil {
			e.old = &row{Record: *old}
		}
		if rec != nil {
			e.rec = &row{Record: *rec}
		}
		return func([]byte) []byte { return appendEdit(nil, &e) }
	}
	noHistory := map[string]func([]byte) []byte{}
	for rev := Revision(1); rev <= 6; rev++ {
		noHistory[change(rev, 0)] = gone
	}
	for i := range uint32(3) {
		noHistory[change(7, i)] = gone
	}
	for name, edits := range map[string]map[string]func([]byte) []byte{
		"FirstChangeMissing":  {change(1, 0): gone},
		"ChangeMissing":       {change(4, 0): gone},
		"LastChangeMissing":   {change(7, 0): gone, change(7, 1): gone, change(7, 2): gone},
		"PartOfOneMissing":    {change(7, 1): gone},
		"FirstPartMissing":    {change(7, 0): gone},
		"AllMissing":          noHistory,
		"BeforeTheOldest":     {key(sp.key(nil, kindCounters)): counted(c)},
		"BeyondTheRevision":   {key(sp.key(nil, kindCounters)): counted(early)},
		"ShortOfTheRevision":  {key(sp.key(nil, kindCounters)): counted(late)},
		"SessionMissing":      {key(sp.idKey(nil, kindSession, uint64(id))): gone, key(sp.pairKey(nil, kindResult, uint64(id), 1)): gone},
		"SessionOfTheDead":    {record("n"): remade(Record{Create: 2, Mod: 2, Version: 1, Session: 99})},
		"RecordOfTheFuture":   {record("n"): remade(Record{Create: 2, Mod: 8, Version: 1})},
		"RecordBeforeItsMake": {record("n"): remade(Record{Create: 3, Mod: 2, Version: 1})},
		"RecordOfNoRevision":  {record("n"): remade(Record{Version: 1})},
		"TTLOver":             {record("n"): remade(Record{Create: 2, Mod: 2, Version: 1, TTL: MaxRecordTTL + 1})},
		"AgeOver":             {record("n"): remade(Record{Create: 2, Mod: 2, Version: 1, TTL: 5, Age: 6})},
		"TTLAndSession":       {record("n"): remade(Record{Create: 2, Mod: 2, Version: 1, TTL: 5, Session: id})},
		"ChangeOfNothing":     {change(2, 0): changed(nil, nil)},
		"ChangeOfItself":      {change(2, 0): changed(&Record{Create: 1, Mod: 2, Version: 2}, &old)},
		"ChangeBeforeItsMake": {change(3, 0): changed(&Record{Create: 2, Mod: 1, Version: 1}, &old)},
		"ChangeWithBoth":      {change(2, 0): changed(nil, &Record{TTL: 1, Session: id})},
		"ChangeOfNoVersion":   {change(3, 0): changed(&Record{Create: 1, Mod: 1}, &old)},
		"ChangeCut":           {change(2, 0): func(b []byte) []byte { return b[:len(b)-1] }},
		"KeyCut":              {change(2, 0)[:12]: func([]byte) []byte { return []byte{layoutShort} }},
		"Index":               {key(sp.ttlKey(nil, []byte("n"))): func([]byte) []byte { return appendTimed(nil, &Record{Mod: 2, TTL: 5}) }},
		"Good":                {},
	} {
		t.Run(name, func(t *testing.T) {
			var b bytes.Buffer
			e, err := newSnapshotEncoder(&b, 1, 5)
			if err != nil {
				t.Fatal(err)
			}
			all := pairs(t, s.m)
			for k := range edits {
				all = insert(all, k)
			}
			for _, p := range all {
				value := p.value
				if edit := edits[string(p.suffix)]; edit != nil {
					value = edit(value)
				}
				if value == nil {
					continue
				}
				if err := e.record(p.suffix, value); err != nil {
					t.Fatal(err)
				}
			}
			if err := e.finish(); err != nil {
				t.Fatal(err)
			}
			r := owned(t)
			r.do(putOp("old", "state"))
			before := hash(t, r.m)
			err = r.m.Restore(&b, nil)
			if name == "Good" {
				if err != nil || hash(t, r.m) != hash(t, s.m) {
					t.Errorf("got %v, want it restored", err)
				}
			} else if !errors.Is(err, ErrCorrupt) || hash(t, r.m) != before {
				t.Errorf("got %v, changed %v; want ErrCorrupt and the state as it was", err, hash(t, r.m) != before)
			}
			checkMirror(t, r.m)
			checkHistory(t, r.m)
		})
	}
}

// insert adds a key in sorted order, unless it is already present.
func insert(all []pair, key string) []pair {
	for i, p := range all {
		switch bytes.Compare([]byte(key), p.suffix) {
		case 0:
			return all
		case -1:
			return append(all[:i:i], append([]pair{{suffix: []byte(key)}}, all[i:]...)...)
		}
	}
	return append(all, pair{suffix: []byte(key)})
}
