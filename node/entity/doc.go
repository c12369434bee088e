// Package entity keeps a small state and an alarm for each key, and applies every call to them
// exactly once.
//
//	accounts, err := entity.Open[Account](ctx, n, "accounts", nil)
//	deposit := entity.Define(accounts, "deposit", func(ctx context.Context, e *entity.Entity[Account], cents int) (int, error) {
//		e.State.Balance += cents
//		return e.State.Balance, nil
//	})
//	go accounts.Serve(ctx) // left out on nodes that only call
//
//	balance, err := deposit.Call(ctx, "acme", 100)
//
// # Guarantees
//
//  1. One handler runs at a time for each key, and sees every change that was acknowledged before.
//     Different keys run in parallel.
//  2. The state, the alarm and the call's result commit in one guarded write. An error or a panic
//     changes nothing. No answer leaves before the changes that its handler saw have committed.
//  3. Calls are retried across crashes and handovers, and take effect once. A handler may run more
//     than once for a call, so its effects on other systems may repeat.
//  4. An alarm is never lost, and never early by its holder's clock. It is retried until it succeeds.
//  5. State that cannot be decoded, or has a newer version, fails its key and is never overwritten.
//  6. A message from [Operation.Send] commits with its sender's changes. It takes effect once, and in
//     order for each sender and receiver.
//
// # Encoding
//
// With JSON, [Open] and [Define] log a warning for each field that JSON drops, unless the field has
// the tag json:"-". That includes the fields beside an embedded type with its own encoding, such as
// time.Time. A string with invalid UTF-8, or a number in an interface that a float64 would round,
// fails with node.ErrBadValue.
//
// A change keeps the stored JSON fields that the state's type lacks, by the rules of node.Typed.Update.
// They count towards [MaxState]. [Entity.Delete] and a higher [Options.Version] keep nothing.
//
// # Kept results
//
// Each result of [Operation.CallWithID] takes a few hundred bytes of memory on the shard's owner,
// outside [Options.MaxMemory]. At high rates, shorten [Options.KeepResults] or keep the sender's
// sequence number in the state.
//
// # Calls and messages from a handler
//
// A cycle within one chain of entity calls fails with [ErrCycle]. Other cycles end by the deadline.
// Those are two chains that wait for each other, or a chain that passes through a call.Method.
//
// If an alarm or a message has led to an inner CallWithID, that call takes effect once, however long
// the retries last. A call.Method in the chain ends that protection.
//
// A failing message is retried with a backoff of up to 30 s. No values of the context travel with a
// message. To reach more receivers than one handler may, send a page at a time, and let the entity
// send itself the rest or a cursor. Use an alarm for each page if the whole list could fill the
// backlog.
//
// # Pools
//
// In a pool, each call costs a further round trip. To balance the entities by load, also run Pool.Own
// with OwnOptions.Load, and call pool.FromContext(ctx).AddLoad in the operations.
//
// # Larger state in SQL
//
// Keep the rows in your database, and use the entity for order, retries and alarms. Write through
// fence.SQL with [Entity.Token], which keeps out a former holder. Store [Entity.CallID] in a unique
// column, which makes a second run harmless. If the transaction may have committed, return an error
// that wraps node.ErrUnknown.
//
// The two commits are not atomic. After any failed call the row may exist, so treat the database as
// the truth and derive the state from it.
//
// # Storage
//
// Entities are records whose keys begin with "oarlock/entity/" or "oarlock/entities/". Do not write
// keys with those prefixes. docs/entities.md is the guide.
package entity
