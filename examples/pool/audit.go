//go:build unix

package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/node"
)

var errWrong = errors.New("a tenant's messages were not processed exactly once")

// A stint is the work of one callback for one tenant.
type stint struct {
	Tenant       string
	Token        node.Token
	From, To     int   // the cursor
	Began, Ended int64 // Unix nanoseconds
}

// audit checks that each tenant's stints follow one another: without overlap, under rising tokens,
// and each from the cursor that the previous one saved. It returns the number of messages.
func audit(stints []stint) (messages int, err error) {
	slices.SortFunc(stints, func(a, b stint) int { return cmp.Compare(a.Began, b.Began) })
	last := map[string]stint{}
	for _, s := range stints {
		if before := last[s.Tenant]; s.Began < before.Ended || s.Token <= before.Token || s.From != before.To {
			return 0, fmt.Errorf("%w: %+v follows %+v", errWrong, s, before)
		}
		last[s.Tenant] = s
		messages += s.To - s.From
	}
	return messages, nil
}
