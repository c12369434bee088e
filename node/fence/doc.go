// Package fence checks fencing tokens at the resource that a distributed lock protects.
//
// A lock service grants a lock to one holder at a time. It cannot stop a holder that is paused
// after checking the lock and then writes minutes later. Only the resource can stop that write.
// Each write carries the token of its grant, and the resource remembers the highest token it has
// seen. Tokens of a shard only increase, so a smaller token belongs to a grant that has ended, and
// the resource rejects the write.
//
// # Choosing a checker
//
//   - [Guard] protects something in the memory of one process: a cache, a device, or a file that
//     only this process writes.
//   - [SQL] protects a database. It checks a table of highest tokens in the same transaction as the
//     write, with database/sql or, through [CheckPgx], with pgx.
//   - [HTTP] is middleware for a single-process server, built on a Guard. [Transport], [SetToken]
//     and [Refused] are the client side.
//
// Each checker rejects a smaller token with a [*StaleError], which matches [ErrStale]. It accepts
// an equal token, because one holder may write many times, and it remembers a larger one. Tokens
// are uint64 values from 1 to [MaxToken]; convert a node.Token with uint64(lock.Token()). The
// package imports only the standard library, so the process that hosts the resource need not run a
// node.
//
// # Which tokens can fence
//
// Use the token of an exclusive grant: Lock, LockAll, an election, a job run or shard ownership.
//
// Do not use the token of a Semaphore permit or a read lock. Several of those are held at once,
// each with its own token, so a check would lock out live holders. For their writes to oarlock's
// own records use Shard.Guarded, which checks that the exact grant is still held. An external
// resource cannot detect their late writes.
//
// Do not use the token of a Session either, because it dates from the start of the session. Use the
// token of the lock that was taken in the session.
//
// # Resources
//
// A resource is the name of what one lock protects. Tokens are compared only within a resource and
// must all come from one shard. Tokens of different shards or clusters are unrelated. Use one
// resource for everything written under a lock. Never share a resource between two locks: if their
// grants interleave, the holder of one locks out the holder of the other.
//
// # Limits
//
// A checker is not a lock. Two writers with the same token are both admitted, one after the other.
//
// A checker does not know whether the highest token is still held, only that it has seen no larger
// one. A new holder should therefore present its token, with a checked write or read, before it
// acts on what it reads.
//
// A check protects only what happens atomically with it. Use [Guard.Do], [SQL.Do] or the
// middleware, which hold the resource until the write is done.
//
// # Object stores
//
// An object store with conditional puts (If-Match on the entity tag, If-None-Match: * for a new
// object) can check tokens without a server in front of it. Keep the token in the object's
// metadata, and write in three steps:
//
//  1. Read the object's entity tag and token.
//  2. Call [Compare], and stop if it returns an error.
//  3. Put the object with your token in the metadata, on the condition that the entity tag is
//     unchanged. Status 412 means that another writer came in between, or that your own put
//     succeeded and its response was lost. Go back to step 1 and check whether your change is
//     already there, for example by an ID in the content.
//
// The condition makes steps 2 and 3 atomic, even for a put that is delayed in the network. All
// writers must follow these steps. A delete must leave an object with the token behind, because an
// absent object remembers nothing.
//
// Some stores, such as S3, derive the entity tag from the content alone. Writing the same content
// with a newer token then leaves the tag unchanged, and a late put would succeed. Put the token in
// the content too, or use a generation number if the store has one. The ObjectStore example shows
// the three steps.
package fence
