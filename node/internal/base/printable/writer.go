package printable

import "io"

// A Writer makes the lines of a log safe for a terminal.
type Writer struct{ W io.Writer }

func (w Writer) Write(p []byte) (int, error) {
	_, err := io.WriteString(w.W, Escape(string(p)))
	return len(p), err
}
