package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/admin"
)

// Each shard that wait names has its own reason.
func TestDescribeMoves(t *testing.T) {
	for want, moves := range map[string][]admin.Move{
		"2 shards left to move: the move is in progress": {{Shard: 3, Busy: true}, {Shard: 1, Busy: true}},
		"the system shard left to move: grow":            {{Why: "grow"}},
		"2 shards and the system shard left to move: shard 2 and the system shard: grow; shard 1: balance": {
			{Why: "grow"}, {Shard: 1, Why: "balance"}, {Shard: 2, Why: "grow"},
		},
		"4 shards left to move: shard 1: a; shard 2: b; shard 3: c; the plan command lists 1 more reason": {
			{Shard: 1, Why: "a"}, {Shard: 2, Why: "b"}, {Shard: 3, Why: "c"}, {Shard: 4, Why: "d"},
		},
	} {
		if got := describeMoves(moves); got != want {
			t.Errorf("%+v: got %q, want %q", moves, got, want)
		}
	}
}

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
