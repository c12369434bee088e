# Adapts the releases' tests to the internal packages and functions that have moved.
s|node/internal/ratelimit"|node/internal/bridge"|
s|ratelimit\.Of\((\w+)\)|bridge.Of(\1).RateLimits|
s#node/internal/(router|retry|session|feed|call|forward|ratelimit|gcra)"#node/internal/client/\1"#
s#node/internal/(peer|fitness|pace|topology|bootstrap|planner|place|balance|reconcile)"#node/internal/cluster/\1"#
s#node/internal/(owner|commit|expiry|waiters|query|worker)"#node/internal/shard/\1"#
s#node/internal/(raftlog|raftnet|registry|replica)"#node/internal/raft/\1"#
s#node/internal/(datadir|disk|backup|jsonfields|writeback)"#node/internal/storage/\1"#
s#node/internal/(hold|callctx|syncx|printable|cronexpr|timing|codec|keyspace)"#node/internal/base/\1"#
s#node/internal/(testproc)"#node/internal/compat/\1"#
s#node/internal/(definitions|roster|service|service/settings|taskstore)"#node/internal/upper/\1"#
s#node/pool/internal/assign"#node/internal/cluster/assign"#

# This test timed its holder's return from a shutdown of varying length, and sometimes failed on its own
# release. It gets today's timing, and keeps its checks.
/^func TestOutage_RestartedVoters\(/,/^}/ {
	s|^\t+owner := c\.AwaitOwner\(1\)$|&; defer time.AfterFunc(3300*ms, c.Heal).Stop()|
	/^\t+afterwards\(c, owner\)$/ {
		N
		N
		s|\n\t+time\.Sleep\(2 \* sec\)\n\t+c\.Heal\(\)||
	}
}
