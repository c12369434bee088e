package base

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Ranges formats sorted shard numbers compactly, as in "1-4, 9".
func Ranges(shards []int) string {
	var parts []string
	for first := 0; first < len(shards); {
		last := first
		for last+1 < len(shards) && shards[last+1] == shards[last]+1 {
			last++
		}
		part := strconv.Itoa(shards[first])
		if last > first {
			part += "-" + strconv.Itoa(shards[last])
		}
		parts, first = append(parts, part), last+1
	}
	return strings.Join(parts, ", ")
}

// ShardList returns, for example, "shard 3" or "shards 1-4, 9".
func ShardList(shards []int) string {
	if len(shards) == 1 {
		return fmt.Sprintf("shard %d", shards[0])
	}
	return "shards " + Ranges(shards)
}

// WithSystemShard describes the user shards in a list with describe, and names the system shard apart.
func WithSystemShard(shards []int, describe func([]int) string) string {
	user := slices.Sorted(slices.Values(shards))
	switch {
	case len(user) == 0 || user[0] != 0:
		return describe(user)
	case len(user) == 1:
		return "the system shard"
	}
	return describe(user[1:]) + " and the system shard"
}
