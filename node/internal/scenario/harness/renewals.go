package harness

import "github.com/oarlock/oarlock/node/internal/env"

// OwnerRenews is an Options.Env under which only a shard's owner renews sessions. A handover of a shard
// with such a session logs its release, because the release carries the session's checkpoint.
func OwnerRenews(_ int, e *env.Env) { e.OwnerRenews = true }

// VotersRenew is an Options.Env that keeps the default, in which a majority of the voters renews sessions.
func VotersRenew(int, *env.Env) {}
