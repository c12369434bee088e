package fsm

// spares are the memory of claimants and locks that are gone, for the next ones: where locks are brief, to make and collect them takes a good part of a replica's time. They last as long as
// the txn that has them.
type spares []spare

// A spare is an empty claimant and an empty lock.
type spare struct {
	claimant *claimant
	lock     *lock
}

// keep takes a claimant that was dropped, if nothing points to it or to its lock any more. The list of those with a MaxHold does for a while.
func (s *spares) keep(c *claimant) {
	if l := c.locks[0]; len(c.locks) == 1 && c.maxHold == 0 && l.idle() {
		*c, *l = claimant{}, lock{}
		*s = append(*s, spare{c, l})
	}
}

// take returns a spare, or a new claimant and no lock.
func (s *spares) take() spare {
	n := len(*s) - 1
	if n < 0 {
		return spare{claimant: new(claimant)}
	}
	x := (*s)[n]
	(*s)[n], *s = spare{}, (*s)[:n]
	return x
}
