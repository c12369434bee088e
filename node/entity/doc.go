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
// # Storage
//
// Entities are records whose keys begin with "oarlock/entity/" or "oarlock/entities/". Do not write
// keys with those prefixes. docs/entities.md is the guide.
package entity
