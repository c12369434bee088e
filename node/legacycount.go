package node

// countByPages sets l.Count if the shard's owner runs release 0.5.0 or older, which cannot count.
func (l *Listing) countByPages() error {
	whole := *l
	whole.limit = 0
	for _, err := range whole.All() {
		if err != nil {
			return err
		}
		l.Count++
	}
	return nil
}
