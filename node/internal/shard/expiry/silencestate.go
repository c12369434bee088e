package expiry

import (
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// A silenceState is what one poll of the voters shows about a promised session.
//
// A session ends in one of two ways. Usually a majority's promises run out, and the session is silent. But
// a voter assumes a new promise after each restart and membership change, which could keep a dead session
// forever. The owner then recalls the session: it takes the session back from the voters in two log entries,
// and afterwards expires it by its own deadline.
//
//	renewed ─► silent ─► expired
//	   │                    ▲
//	   ▼                    │ by the owner's deadline
//	assumed ─► recalling ─► recalled
//
// The state is derived from each poll and the log, so a new owner continues where the last one stopped.
// A renewal through the log undoes a recall at any step. "Renewals at the voters" in
// docs/internals/protocol.md has the proof.
type silenceState uint8

const (
	// stateUndecided: no majority has answered, or the owner's own grant had not ended when it asked.
	// The holder may trust the session, and the poll proves nothing. In all other states, a majority
	// has answered and only promises can still give the holder trust.
	stateUndecided silenceState = iota

	// stateRenewed: some voter has heard the holder within the last TTL, and promises are running.
	stateRenewed

	// stateSilent: the promises of a majority had ended when the owner asked. That majority shares a
	// voter with every accepted renewal, so the holder's trust has ended for good. This is the only
	// state in which a poll expires a session.
	stateSilent

	// stateSilentAfterOutage: as stateSilent, but an outage may have caused the silence. The holder
	// gets time to record its finished jobs. The owner begins a recall, which writes that time into
	// the log.
	stateSilentAfterOutage

	// stateAssumed: promises are running, although no voter has heard the holder for a TTL. The holder
	// may trust promises that a restarted or removed voter made. The owner begins a recall.
	stateAssumed

	// stateAssumedBriefly: as stateAssumed, but the promises end too soon for a recall to gain
	// anything.
	stateAssumedBriefly

	// stateRecalling: the log has the first entry of a recall, but no majority is known to have
	// applied it. The voters that lag may still accept a renewal, so the end of the promises is not
	// final.
	stateRecalling

	// stateRecalled: a majority has applied the first entry and refuses promises, so no renewal can
	// extend their end. The owner moves its deadline to that end, and records the deadline in the
	// second entry.
	stateRecalled
)

// silenceEvidence is what an owner knows about one session after a poll.
type silenceEvidence struct {
	logged       fsm.Session // as read after the poll began
	granted      owner.Session
	asked        time.Duration
	answers      []owner.Answer
	current      []owner.Answer // of the voters that had applied the session's last log event
	heard        time.Duration  // the last known renewal, or 0
	extensionEnd time.Duration  // see Outage.extensionEnd
}

// state returns the session's state. For stateRenewed, stateAssumedBriefly and stateRecalled, it also
// returns when the promises behind that state end.
func (e silenceEvidence) state(now time.Duration) (state silenceState, until time.Duration) {
	end, answered := owner.MajorityEnd(e.answers)
	if !answered || !owner.Expires(e.granted, e.asked, 0) {
		return stateUndecided, 0
	}
	if owner.Silent(e.answers, e.asked) {
		if now < e.extensionEnd {
			return stateSilentAfterOutage, 0
		}
		return stateSilent, 0
	}
	if !takesPromises(e.logged) {
		if final, applied := owner.MajorityEnd(e.current); applied {
			return stateRecalled, final
		}
		return stateRecalling, 0
	}
	if heardUntil := e.heard + fsm.SessionLimit(e.logged.TTL); e.heard != 0 && now < heardUntil {
		return stateRenewed, min(end, heardUntil)
	}
	if end-now < e.logged.TTL/8 {
		return stateAssumedBriefly, end
	}
	return stateAssumed, 0
}
