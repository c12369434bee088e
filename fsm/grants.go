package fsm

// Grants returns the grants that a session holds, in the order of the operations that requested
// them. With seqs, it returns only the grants of those operations, and scans no others.
func (m *Machine) Grants(id Token, seqs ...uint64) (grants []Claimant) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state.sessions[id]
	if s == nil {
		return nil
	}
	add := func(c *claimant) {
		if c != nil && c.token != 0 {
			grants = append(grants, c.view())
		}
	}
	for _, seq := range seqs {
		add(s.claimant(seq))
	}
	if len(seqs) == 0 {
		for _, r := range s.claimants {
			add(r.claimant)
		}
	}
	return grants
}
