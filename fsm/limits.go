package fsm

import "time"

// Version is the newest cluster format version that this package supports. It determines the
// commands that the package knows, and the snapshots and state that it writes once a cluster has
// been raised to that version.
const Version = 6

// Limits on commands. They are part of the format version and the same on every replica, because
// replicas would diverge permanently if one rejected a command that another accepted. A node may
// apply stricter limits before it proposes.
const (
	MaxKey       = 1024                 // bytes of a config key, at least 1
	MaxName      = 1024                 // bytes of a lock's name, at least 1
	MaxValue     = 512 << 10            // bytes of a config value
	MaxLockValue = 64 << 10             // bytes of the value that a lock's holder shows
	MaxPermits   = 1 << 20              // permits of a semaphore, at least 1
	MaxHold      = 366 * 24 * time.Hour // time limit of a grant; zero means none
	MaxGrace     = 24 * time.Hour       // lock-delay after a holder died
	MaxJobResult = 64 << 10             // bytes of a completed job's result
	maxPass      = time.Minute          // time that one PassTime adds
	MaxNode      = 255                  // bytes of a node's id, at least 1
	MaxRecordTTL = 366 * 24 * time.Hour // TTL of a config record; zero means no expiry
	maxDeleted   = 1024                 // records that one DeletePrefix removes
	maxRefs      = 4096                 // records that one ExpireRecords or AgeRecords names
	MaxTxnOps    = 128                  // conditions plus the longer branch of a Txn
	MaxTxnBytes  = 1 << 20              // bytes of all keys and values of a Txn
	MaxTTL       = 24 * time.Hour       // TTL of a session
	maxLease     = time.Hour            // lease of an owner
	MaxIDs       = 1 << 16              // sessions that one operation names
	MaxResults   = 1 << 16              // remembered, unacknowledged results of one session
	maxFormer    = 256                  // sessions that one EndFormer ends
	NonceSize    = 16                   // bytes of a session's nonce
)

// MaxDeletedBytes bounds the total size of the values that one DeletePrefix or ExpireRecords
// removes, or that one AgeRecords rewrites. The first record is processed whatever its size.
const MaxDeletedBytes = 4 << 20

// The most that one operation removes from format 2 on. All replicas must agree on these numbers.
const (
	sweepStep   = 1024 // ephemeral records
	compactStep = 8192 // compacted changes
)

// maxCachedValue is the size limit for a conflicting record's value, or a job's result, in a cached
// result.
const maxCachedValue = 1 << 10

// maxAnswers is the limit, in bytes, on the values that a transaction's reads return. A node has to
// fit them into one message.
const maxAnswers = 4 << 20

// maxCachedAnswers is the limit, in bytes, on the values that are cached from a transaction's
// reads.
const maxCachedAnswers = 64 << 10
