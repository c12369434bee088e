package verify

import (
	"encoding/json"
	"strings"
	"syscall"
	"testing"

	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// Only damage that is not an I/O error makes the next start ask for a rebuild.
func TestReasonToRebuild(t *testing.T) {
	const mismatch = "table 000007.sst: block 0/4000: checksum mismatch"
	unreadable := "table 000008.sst: read: " + syscall.EIO.Error()
	for name, x := range map[string]struct {
		found findings
		want  string
	}{
		"Nothing":    {},
		"Checksum":   {findings{Files: []string{mismatch}}, mismatch},
		"IOError":    {findings{Files: []string{unreadable}}, ""},
		"Both":       {findings{Files: []string{unreadable, mismatch}}, mismatch},
		"Difference": {findings{Different: []difference{{}}}, ""},
	} {
		stored, _ := json.Marshal(x.found)
		if got := ReasonToRebuild(&datadir.State{Findings: stored}); got != x.want {
			t.Errorf("%s: got %q, want %q", name, got, x.want)
		}
	}
}

// Health promises no rebuild after an I/O error.
func TestDescribeFiles_Advice(t *testing.T) {
	for text, want := range map[string]bool{"checksum mismatch": true, syscall.EIO.Error(): false} {
		if got := describeFiles([]string{text}).String(); strings.Contains(got, "rebuild itself") != want {
			t.Errorf("got %q, want a mention of a rebuild: %t", got, want)
		}
	}
}
