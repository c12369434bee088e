package raftnet

import (
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// pace is how closely entries follow commit notices on a connection. A notice is the message without entries by which a leader says that it has committed one. Where a
// caller writes again as soon as it is answered, the next entry comes a moment later, and the follower need not be woken for each of the two. Where writes are
// rare the notice does not wait: watches on the follower's node wait for it.
type pace struct {
	noticed time.Time // when the first notice since the last entries came; zero: none has
	close   bool      // those followed the notice before them within pulseDelay
}

// waits notes a message that is to be sent, and says whether it is a notice that may wait for the next entries.
func (p *pace) waits(m *pb.Message) bool {
	switch {
	case m.Type != pb.Replicate:
	case len(m.Entries) == 0:
		if p.noticed.IsZero() {
			p.noticed = time.Now()
		}
		return p.close
	case !p.noticed.IsZero():
		p.noticed, p.close = time.Time{}, time.Since(p.noticed) < pulseDelay
	}
	return false
}
