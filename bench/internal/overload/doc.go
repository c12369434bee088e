// Package overload measures what a system achieves when it is offered more calls than it can serve.
//
// Each load gets a new cluster of three processes. Closed loops first find its peak rate. Each process
// then starts calls at a fixed rate, each in its own goroutine and with a deadline, whether or not the
// earlier calls have returned. After more than the peak, half the peak follows without a break.
package overload
