package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/admin"
)

// The commands explain their numbers in words.
func TestOutput_PlainWords(t *testing.T) {
	members := []admin.Member{{Name: "a", Owned: 17, Replicas: 17, OwnsSystemShard: true}}
	calm := admin.Status{Healthy: true, Cluster: "c", FailureTolerance: 1, Failover: 2, Members: members}
	slow := calm
	slow.FailoverCause = "slow_disk"
	locks := admin.Page[admin.Lock]{Items: []admin.Lock{{Waiting: 3, Waiters: []admin.Party{{Node: "1"}, {Node: "2"}, {Node: "1"}}}}}
	for _, row := range []struct {
		command, route string
		answer         any
		want           string
	}{
		{"status", "status", calm, `typically 2s after a process crashes`},
		{"status", "status", slow, `typically 2s \(longer than usual because of slow disks\) after`},
		{"status", "status", calm, ` 16 +17 +owns the system shard`},
		{"members", "members", admin.Page[admin.Member]{Items: members}, ` 16 +17 .* owns the system shard`},
		{"locks list", "locks", locks, ` 3 on nodes 1, 2\n`},
		{"put price x --shard 1", "record", admin.Written{LiveError: "no number"}, `Warning: the service refuses .*: no number\nWrote price`},
	} {
		s := answering(t, map[string]any{row.route: row.answer})
		s.Start()
		if out, code := execute(t, s.URL, strings.Fields(row.command)...); code != ExitOK || !regexp.MustCompile(row.want).MatchString(out) {
			t.Errorf("%s: got exit code %d and:\n%s\nwant success and %q", row.command, code, out, row.want)
		}
	}
}

// The status says what it could not read, so that a missing line does not look like a missing backup.
func TestOutput_Unread(t *testing.T) {
	var out strings.Builder
	newStream(&out).status(admin.Status{Cluster: "c", Unread: admin.Unread{LastBackup: true, Loops: true}})
	if want := "cannot be read: the last backup, the loops\n"; !strings.Contains(out.String(), want) {
		t.Errorf("got %q, want %q", &out, want)
	}
}
