package session

import (
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A sessionKey identifies a session in a reply that covers several shards.
type sessionKey struct{ shard, session uint64 }

func (s *Session) key() sessionKey { return sessionKey{s.shard, uint64(s.ID())} }

// readGrantLists ends the grants that the reply to a renewal shows as ended. It must be called before that
// renewal extends any of the sessions; see owner.GrantList.
func readGrantLists(sessions []*Session, lists []*wire.GrantList) {
	newest := make(map[sessionKey]owner.GrantList, len(lists))
	for _, l := range lists {
		key := sessionKey{uint64(l.GetShard()), l.GetSession()}
		list := owner.GrantList{Index: l.GetIndex(), LastToken: l.GetLastToken(), Held: l.GetHeld()}
		if list.NewerThan(newest[key].Index) {
			newest[key] = list
		}
	}
	for _, s := range sessions {
		if list, ok := newest[s.key()]; ok {
			forgetEnded(s.readGrantList(list))
		}
	}
}

// readGrantList ends and returns the grants that have ended according to list. The session keeps the list,
// because the reply that announces one of those grants may still arrive.
func (s *Session) readGrantList(list owner.GrantList) (ended []*Grant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !list.NewerThan(s.grantList.Index) {
		return nil
	}
	for g := range s.holds {
		if list.Ended(uint64(g.hold.Token())) {
			g.end(base.ErrLost)
			ended = append(ended, g)
		}
	}
	s.grantList = list
	s.grantsRead.Store(list.Index)
	return ended
}

// forgetEnded cleans up after grants that have ended in the log.
//
// A grant that is being released may have ended through that very release. The release is still
// waiting for its reply and needs the grant's dedicated session until then, so closing the session
// is left to the release.
func forgetEnded(grants []*Grant) {
	for _, g := range grants {
		if !g.dedicatedSession || !g.hold.Released() {
			g.markRemovedAndClose()
		}
	}
}
