package node

import (
	"cmp"

	"github.com/oarlock/oarlock/node/internal/timing"
)

// ceilings returns the limits of the timeouts. c must be the user's config, in which the timeouts
// that adapt are still zero.
func (c Config) ceilings() timing.Timeouts {
	lease := cmp.Or(c.MaxOwnerLease, defaultLeaseCeiling)
	return timing.Timeouts{
		Election:   cmp.Or(c.ElectionTimeout, lease*10/8),
		Lease:      cmp.Or(c.OwnerLease, lease),
		SessionTTL: cmp.Or(c.SessionTTL, 4*lease),
		Request:    cmp.Or(c.RequestTimeout, 4*lease),
		Stall:      cmp.Or(c.StallTimeout, lease),
		Slack:      lease - minLeaseCeiling,
	}
}
