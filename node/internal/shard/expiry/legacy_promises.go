package expiry

import (
	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// This file serves the holders of release 0.5.0, which renew at the voters but read no grant lists.

// RefuseUninformed withdraws the promises among answers to sessions that may have lost a grant by force. Only
// an owner can tell such a holder about the release, so the holder must renew there or lose its session.
func (p *Promises) RefuseUninformed(refs []*wire.SessionRef, answers []wire.RenewReply_Answer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, ref := range refs {
		if p.unread[fsm.Token(ref.GetSession())].needsOwner {
			answers[i] = wire.RenewReply_RECALLED
		}
	}
}

// reachedOwnerLocked records that an owner has renewed the session through the log.
func (p *Promises) reachedOwnerLocked(session fsm.Token) {
	if list, ok := p.unread[session]; ok {
		list.needsOwner = false
		p.unread[session] = list
	}
}
