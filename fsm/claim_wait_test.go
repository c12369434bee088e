package fsm

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// After any claims, renewals and checkpoints, each session's recorded state equals the result of
// applying the rule to every session at every claim, however many waits are stored.
func TestMachine_Claim_WaitsAddUp(t *testing.T) {
	s := owned(t)
	r := rand.New(rand.NewPCG(5, 5))
	const ttl = 10 * time.Second // the TTL that s.session uses
	lives := map[Token]Life{}
	for i := range 300 {
		if len(lives) < 12 && i%9 == 0 {
			id := s.session(string(rune('a' + i/9)))
			lives[id] = Life{}.Renewed(id)
		}
		for id, l := range lives {
			switch r.IntN(60) {
			case 0:
				s.do(renewOp(id))
				lives[id] = l.Renewed(s.m.state.counters.tokens)
			case 1, 2:
				silence := time.Duration(r.Int64N(int64(ttl)))
				s.do(checkpointOp(id, silence))
				lives[id], _ = l.Checkpointed(l.Heard, s.m.state.counters.tokens, silence, ttl)
			}
		}
		last := s.m.Claim()
		waited := time.Duration(r.Int64N(int64(ttl / 20)))
		s.entry(claimEntry(&fsmpb.Claim{Node: "a", Incarnation: 1, Term: last.Term + 1, Lease: 1, Replaces: uint64(last.Token), Waited: int64(waited)}))
		s.stamp = s.m.Claim().Token
		for id, l := range lives {
			lives[id] = l.Claimed(last.Token, waited, ttl)
			if got, _ := s.m.Session(id); got.Heard != lives[id].Heard || got.Silence != lives[id].Silence || got.Hot {
				t.Fatalf("claim %d: session %d: got %+v, want %+v", i, id, got, lives[id])
			}
		}
	}
	if n := len(s.m.state.waits); n == 0 || n > maxWaits {
		t.Errorf("got %d waits, want 1 to %d", n, maxWaits)
	}
}

// Stored waits that no machine can have written are refused.
func TestMachine_Open_CorruptWaits(t *testing.T) {
	for name, spoil := range map[string]func(set func(last Token, value ...byte)){
		"TooMany": func(set func(Token, ...byte)) {
			for i := range Token(maxWaits + 1) {
				set(i+1, layoutShort, 5)
			}
		},
		"NotMinted":   func(set func(Token, ...byte)) { set(1<<40, layoutShort, 5) },
		"OfNoClaim":   func(set func(Token, ...byte)) { set(0, layoutShort, 5) },
		"OfNothing":   func(set func(Token, ...byte)) { set(1, layoutShort, 0) },
		"OtherLayout": func(set func(Token, ...byte)) { set(1, 9, 5) },
	} {
		t.Run(name, func(t *testing.T) {
			s := owned(t)
			for i := range maxWaits + 5 {
				s.session(fmt.Sprint(i)) // mints a token
			}
			sp := s.m.keyspace.gen
			spoil(func(last Token, value ...byte) {
				if err := s.db.Set(sp.idKey(nil, kindClaimWait, uint64(last)), value, nil); err != nil {
					t.Fatal(err)
				}
			})
			if _, _, err := load(s.db, sp, Version); !errors.Is(err, ErrCorrupt) {
				t.Errorf("load: got %v, want ErrCorrupt", err)
			}
		})
	}
}
