package waiters

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// Complete returns op as it goes into the log. If op ends the sessions of dead holders, the result
// also lists their grants that were made from a wait queue and never acknowledged.
//
// No work was done under those grants, so no Grace should keep their names closed. Nor can a holder
// still accept one: by its own clock, which runs ahead of the owner's, its session has ended.
func (tab *Table) Complete(op *fsmpb.Op) *fsmpb.Op {
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_EndSessions:
		if k.EndSessions.GetExpired() {
			op = proto.CloneOf(op) // The caller may be sending op to another node by now.
			var ids []fsm.Token
			for _, id := range k.EndSessions.GetIds() {
				ids = append(ids, fsm.Token(id))
			}
			op.GetEndSessions().Unheard = tab.unackedGrants(ids)
		}
	case *fsmpb.Op_EndFormer:
		op = proto.CloneOf(op)
		op.GetEndFormer().Unheard = tab.unackedGrants(tab.machine().SessionsOf(k.EndFormer.GetNode()))
	}
	return op
}

// unackedGrants returns, in ascending order, the tokens of the sessions' grants that were made from
// a wait queue and never acknowledged. Grants of earlier owners are left out, because they may have
// been acknowledged.
func (tab *Table) unackedGrants(sessions []fsm.Token) (tokens []uint64) {
	for _, id := range sessions {
		for _, c := range tab.machine().Graced(id, tab.token) {
			if len(tokens) < fsm.MaxIDs && !tab.ages.isAcknowledged(waitKey{id, c.Seq}) {
				tokens = append(tokens, uint64(c.Token))
			}
		}
	}
	slices.Sort(tokens)
	return tokens
}
