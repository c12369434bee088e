package cli

import "github.com/oarlock/oarlock/node/admin"

// loop prints whether a loop's latest round has finished.
func (s *stream) loop(l admin.Loop) {
	state := text("the round of %v has finished", date(l.Finished))
	if l.Finished.IsZero() {
		state = "no round has finished"
	}
	if l.Round.After(l.Finished) {
		state += text("; the round of %v is running", date(l.Round))
	}
	if l.Late > 0 {
		state += text("; late by %v", l.Late.Duration())
	}
	if l.Failing > 0 {
		state += text("; %v failing", count(l.Failing, "key"))
	}
	s.line("Loop:     %v, every %v: %v", l.Name, l.Every.Duration(), state)
}
