package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base/printable"
)

// A console is a command's input and output. Results go to out. Questions, progress and remarks go
// to log, so that they stay out of pipes.
type console struct {
	in       io.Reader
	out, log *stream
}

func newConsole(cmd *cobra.Command) console {
	return console{in: cmd.InOrStdin(), out: newStream(cmd.OutOrStdout()), log: newStream(cmd.ErrOrStderr())}
}

// A stream is an output that remembers its first error.
type stream struct {
	w        io.Writer
	terminal bool
	err      error
}

func newStream(w io.Writer) *stream { return &stream{w: w, terminal: isTerminal(w)} }

func isTerminal(file any) bool {
	f, ok := file.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// Write writes p as it is. Use it only for text that is already safe.
func (s *stream) Write(p []byte) (n int, err error) {
	if s.err == nil {
		n, s.err = s.w.Write(p)
	}
	return n, s.err
}

func (s *stream) raw(text string) { _, _ = io.WriteString(s, text) } // The error is remembered.

// styled reports whether the stream may use colours and redraw a line.
func (s *stream) styled() bool { return s.terminal && os.Getenv("TERM") != "dumb" }

// safe is text that has already been escaped.
type safe string

// show formats a value as one line that cannot control a terminal.
func show(v any) safe {
	switch v := v.(type) {
	case safe:
		return v
	case admin.Text:
		return safe(printable.Quote(string(v)))
	}
	return safe(printable.Quote(fmt.Sprint(v)))
}

// text formats like fmt.Sprintf, but passes each argument through show. All verbs must be %v.
func text(format string, args ...any) safe {
	shown := make([]any, len(args))
	for i, v := range args {
		shown[i] = show(v)
	}
	return safe(fmt.Sprintf(format, shown...))
}

// line prints a line that text formats.
func (s *stream) line(format string, args ...any) { s.raw(string(text(format, args...)) + "\n") }

// A table aligns its rows. It prints nothing, not even its headings, if it has no rows.
type table struct {
	w        *tabwriter.Writer
	headings string
	rows     int
}

// table starts a table. The headings are separated by spaces.
func (s *stream) table(headings string) *table {
	return &table{w: tabwriter.NewWriter(s, 0, 0, 2, ' ', 0), headings: strings.ReplaceAll(headings, " ", "\t")}
}

func (t *table) row(cells ...any) {
	t.rows++
	if t.rows == 1 {
		_, _ = fmt.Fprintln(t.w, t.headings) // The stream remembers errors.
	}
	shown := make([]string, len(cells))
	for i, c := range cells {
		shown[i] = string(show(c))
		if shown[i] == "" {
			shown[i] = "-"
		}
	}
	_, _ = fmt.Fprintln(t.w, strings.Join(shown, "\t"))
}

func (t *table) flush() { _ = t.w.Flush() }

// end prints the table, or the remark if it has no rows.
func (r *run) end(t *table, empty string) {
	t.flush()
	if t.rows == 0 {
		r.log.line("%v", empty)
	}
}

// printJSON prints v on one line or indented. Unlike encoding/json alone, it escapes every character
// that a terminal could act on.
func (s *stream) printJSON(v any, indent string) error {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", indent)
	if err := enc.Encode(v); err != nil {
		return err
	}
	_, err := s.Write(printable.JSON(buf.Bytes()))
	return err
}

// result prints v if --json is set, and otherwise calls plain.
func (r *run) result(v any, plain func()) error {
	if r.json {
		return r.out.printJSON(v, "  ")
	}
	plain()
	return nil
}

// done reports a change that has no result of its own.
func (r *run) done(format string, args ...any) error {
	message := text(format, args...)
	return r.result(map[string]any{"done": true, "message": message}, func() { r.out.line("%v", message) })
}

// confirm asks before a destructive step. Without a terminal it requires --yes, so that a script
// neither hangs nor takes piped data for an answer.
func (r *run) confirm(format string, args ...any) error {
	if r.yes {
		return nil
	}
	r.log.line(format, args...)
	if !isTerminal(r.in) {
		return errors.New("nothing was changed: add --yes to confirm without a terminal")
	}
	r.log.raw("Continue? [y/N] ")
	answer := make(chan string, 1)
	go func() { // Stops at the end of a line or of the input. After an interrupt, the process ends first.
		line, _ := bufio.NewReader(r.in).ReadString('\n') // An error leaves an answer that is not yes.
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case a := <-answer:
		if a == "y" || a == "yes" {
			return nil
		}
		return errors.New("nothing was changed")
	case <-r.ctx.Done():
		r.log.raw("\n")
		return fmt.Errorf("nothing was changed: %w", context.Cause(r.ctx))
	}
}
