package membership

import (
	"bytes"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A logWriter forwards memberlist's log lines to a logger. It also detects from them that a member
// did not answer a probe, which memberlist reports in no other way.
type logWriter struct {
	log           hclog.Logger
	onProbeFailed func(id string)
	probe         *regexp.Regexp
	// onStreamAck is called for a member that answered a probe only over a stream. It reports whether
	// that points to blocked packets.
	onStreamAck func(id string) bool
	streamAck   *regexp.Regexp
	closed      atomic.Bool // drops later lines, because memberlist's goroutines outlive Close
}

func newLogWriter(log hclog.Logger, onProbeFailed func(id string)) *logWriter {
	return &logWriter{
		log:           log,
		onProbeFailed: onProbeFailed,
		probe:         regexp.MustCompile(`^memberlist: Suspect (\S+) has failed, no acks received$`),
		streamAck:     regexp.MustCompile(`^memberlist: Was able to connect to (\S+) over TCP but UDP probes failed`),
	}
}

// Write handles one line. memberlist's errors mean that a peer did not answer or sent bad data, so
// they become warnings. Its informational lines matter only for debugging gossip.
func (w *logWriter) Write(line []byte) (int, error) {
	n := len(line)
	if w.closed.Load() {
		return n, nil
	}
	level, text := splitLevel(bytes.TrimRight(line, "\n"))
	if m := w.probe.FindSubmatch(text); m != nil {
		w.onProbeFailed(string(m[1]))
	}
	if m := w.streamAck.FindSubmatch(text); m != nil && w.onStreamAck != nil && !w.onStreamAck(string(m[1])) {
		level = hclog.Debug
	}
	if w.log.GetLevel() > level && w.log.GetLevel() != hclog.NoLevel {
		return n, nil
	}
	w.log.Log(level, string(bytes.ToValidUTF8(text, []byte("?"))))
	return n, nil
}

// splitLevel takes the level off a line.
func splitLevel(line []byte) (hclog.Level, []byte) {
	if bytes.Contains(line, []byte("ignoring alive message")) {
		line = bytes.TrimPrefix(line, []byte("[WARN] ")) // the table has logged it once
		return hclog.Debug, line
	}
	// Peers remember the node's previous process, and gossip corrects them. The table reports a
	// second process that still runs.
	if bytes.Contains(line, []byte("Refuting a dead message")) || bytes.Contains(line, []byte("Refuting an alive message")) {
		// Drop the end of the line, where memberlist dumps the bytes of both gossip records.
		line, _, _ = bytes.Cut(line, []byte(" meta:("))
		return hclog.Debug, bytes.TrimPrefix(line, []byte("[WARN] "))
	}
	if bytes.Contains(line, []byte(errWrongRecipient.Error())) { // meant for a former node at this address
		return hclog.Debug, line
	}
	if bytes.Contains(line, []byte(errBadGossip.Error())) || bytes.Contains(line, []byte(errClusterName.Error())) {
		return hclog.Debug, line // the table has logged it once
	}
	for _, l := range []struct {
		prefix string
		level  hclog.Level
	}{
		{"[DEBUG] ", hclog.Trace},
		{"[INFO] ", hclog.Debug},
		{"[WARN] ", hclog.Warn},
		{"[ERR] ", hclog.Warn},
		{"[ERROR] ", hclog.Warn},
	} {
		if rest, ok := bytes.CutPrefix(line, []byte(l.prefix)); ok {
			return l.level, rest
		}
	}
	return hclog.Debug, line
}

// streamAcks returns a logWriter's onStreamAck. Late packets look like blocked ones, so the first few
// answers prove nothing: a slow node needs that long to notice its delay.
func streamAcks(t *table, slack func() time.Duration) func(id string) bool {
	const inconclusive = 10
	var count atomic.Int64
	return func(id string) bool {
		if slack() > 0 {
			t.onProbeAck(id)
			count.Store(0)
		}
		return count.Add(1) > inconclusive
	}
}
