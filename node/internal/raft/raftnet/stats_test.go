package raftnet

// Stats is a copy of a Factory's counters.
type Stats struct {
	Dials, DialErrors, Broken, Refused, Malformed, HandlerPanics uint64
	Sent, Dropped, SentChunks, TakenChunks                       uint64
}

func (f *Factory) Stats() Stats {
	c := &f.count
	return Stats{
		c.dials.Load(), c.dialErrors.Load(), c.broken.Load(), c.refused.Load(), c.malformed.Load(), c.panics.Load(),
		c.sent.Load(), c.dropped.Load(), c.sentChunks.Load(), c.takenChunks.Load(),
	}
}
