package syncx

import "sync"

// Each calls f for all items concurrently, and returns when all calls have returned. Nothing limits
// the number of goroutines or interrupts a call, so f must bound its own time.
func Each[T any](items []T, f func(i int, item T)) {
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { f(i, item) }) // Stops when f returns.
	}
	calls.Wait()
}

// Map is like Each, and returns the results in the order of the items.
func Map[T, R any](items []T, f func(T) R) []R {
	results := make([]R, len(items))
	Each(items, func(i int, item T) { results[i] = f(item) })
	return results
}

// TryMap is like Map for calls that can fail. Both slices have an element for each item, and an
// error does not stop the other calls.
func TryMap[T, R any](items []T, f func(T) (R, error)) ([]R, []error) {
	results, errs := make([]R, len(items)), make([]error, len(items))
	Each(items, func(i int, item T) { results[i], errs[i] = f(item) })
	return results, errs
}
