// Package assign decides which worker should hold each partition of a pool, and encodes the result.
//
// The package is pure: it uses no clock, network or goroutine, and equal inputs give equal moves.
// Its output is advice. The partitions' locks keep a wrong plan from making two owners.
//
// [Plan] works in four passes, each of which moves as little as it can:
//
//  1. Free the partitions of workers that are gone, are leaving or exceed their cap.
//  2. Give the free partitions to workers that are below their quota.
//  3. Even out the counts, unless that would raise a worker's load above its share. The partitions that
//     the latest departures have displaced move first, and may take a new worker halfway into the dead band.
//  4. Relieve the workers whose load exceeds their share by more than the dead band.
//
// Only the lowest tier of workers is balanced. Each later tier keeps or gets the partitions that
// the earlier tiers have no room for.
//
// The third pass never creates work for the fourth, so constant inputs lead to a plan that stays.
package assign
