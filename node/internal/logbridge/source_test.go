package logbridge

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// A line names the statement that logged it, or no source, however it reaches slog.
func TestSource(t *testing.T) {
	type wrapped struct{ hclog.Logger }
	for name, c := range map[string]struct {
		log      func(hclog.Logger, *Repeats, *Lines)
		wantFile string
	}{
		"Limited": {func(l hclog.Logger, r *Repeats, _ *Lines) { r.Logger(l).Warn("m") }, "source_test.go"},
		"Queued": {func(l hclog.Logger, r *Repeats, q *Lines) {
			r.Logger(q.Logger(l)).Named("n").With("k", 1).Info("m")
		}, "source_test.go"},
		"HeldBack": {func(l hclog.Logger, r *Repeats, q *Lines) {
			for range repeatBurst + 1 {
				r.Logger(l).Log(hclog.Error, "m")
			}
			r.Flush(q)
		}, "source_test.go"},
		"Wrapped":          {func(l hclog.Logger, r *Repeats, _ *Lines) { r.Logger(wrapped{l}).Warn("m") }, "source_test.go"},
		"WrappedAndQueued": {func(l hclog.Logger, _ *Repeats, q *Lines) { q.Logger(wrapped{l}).Warn("m") }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			var queue Lines
			c.log(Slog(slog.New(slog.NewJSONHandler(&out, &slog.HandlerOptions{AddSource: true}))), &Repeats{}, &queue)
			queue.Wait()
			for text := range bytes.SplitSeq(bytes.TrimSpace(out.Bytes()), []byte("\n")) {
				var record struct{ Source slog.Source }
				if err := json.Unmarshal(text, &record); err != nil {
					t.Fatal(err)
				}
				if _, got := filepath.Split(record.Source.File); got != c.wantFile {
					t.Errorf("got the source %q, want %q, in %s", got, c.wantFile, text)
				}
			}
		})
	}
}
