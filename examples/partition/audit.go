//go:build unix

package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// errTwo means that two processes handled a customer at once, or that one missed the other's write.
var errTwo = errors.New("a customer was handled by two at once")

// An audit collects the responses to clients, and checks that no two processes handled a customer
// at once.
type audit struct {
	mu       sync.Mutex // guards the fields below
	bookings map[string][]booking
	answered int
	failures []error       // since the last tally
	slowest  time.Duration // since the last tally
	failed   map[string]int
}

func newAudit() *audit { return &audit{bookings: map[string][]booking{}, failed: map[string]int{}} }

func (a *audit) hear(customer string, b booking, err error, took time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.slowest = max(a.slowest, took)
	if err != nil {
		a.failures = append(a.failures, fmt.Errorf("%s after %v: %w", customer, took.Round(time.Millisecond), err))
		a.failed[customer]++
		return
	}
	a.answered++
	a.bookings[customer] = append(a.bookings[customer], b)
}

// A tally summarizes the requests since the previous tally.
type tally struct {
	answered int // the total since the start
	failures []error
	slowest  time.Duration
}

func (a *audit) tally() tally {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := tally{a.answered, a.failures, a.slowest}
	a.failures, a.slowest = nil, 0
	return t
}

// verdict checks each customer's bookings. It returns the highest number of successive owners that
// any customer had.
func (a *audit) verdict() (most int, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for customer, all := range a.bookings {
		owners, err := check(all, a.failed[customer])
		if err != nil {
			return 0, fmt.Errorf("%s: %w", customer, err)
		}
		most = max(most, owners)
	}
	return most, nil
}

// check verifies that one customer's bookings, each of amount 1, were sequential: no two overlap,
// the token rises when the process changes, and each booking saw the previous balance. Failed
// requests may or may not have been booked. check returns the number of distinct tokens.
func check(all []booking, failed int) (tokens int, err error) {
	slices.SortFunc(all, func(a, b booking) int { return cmp.Compare(a.Began, b.Began) })
	var last booking
	for _, b := range all {
		switch {
		case b.Began < last.Ended:
			return 0, fmt.Errorf("%w: %s until %d, %s from %d on", errTwo, last.By, last.Ended, b.By, b.Began)
		case b.Token < last.Token || b.Token == last.Token && b.By != last.By:
			return 0, fmt.Errorf("%w: %s under token %d, after it %s under %d", errTwo, last.By, last.Token, b.By, b.Token)
		case b.Balance <= last.Balance:
			return 0, fmt.Errorf("%w: a booking is lost: balance %d after %d", errTwo, b.Balance, last.Balance)
		}
		if b.Token != last.Token {
			tokens++
		}
		last = b
	}
	if extra := last.Balance - len(all); extra < 0 || extra > failed {
		return 0, fmt.Errorf("%w: the balance is %d after %d bookings and %d that failed", errTwo, last.Balance, len(all), failed)
	}
	return tokens, nil
}
