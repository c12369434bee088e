package assign

import (
	"cmp"
	"slices"
)

// A claim is the fraction of a partition by which a worker's or a zone's exact share exceeds its
// quota.
type claim struct {
	fraction int // in units of one partition divided by the total weight
	benefit  benefit
	bin      *bin // the worker that gets the partition if the claim is rounded up
}

// A benefit is what rounding a worker's quota up would achieve. Greater is better.
type benefit int

const (
	noBenefit       benefit = iota
	keepsDisplaced          // a displaced partition need not move
	undoesDeparture         // a new worker can take all partitions of the worker that it replaces
	keepsSettled            // another partition need not move
)

// benefitOfRounding needs the quota that is rounded down.
func (b *bin) benefitOfRounding() benefit {
	switch {
	case len(b.partitions)-b.displaced > b.quota:
		return keepsSettled
	case len(b.partitions) > b.quota:
		return keepsDisplaced
	case b.replaces && b.quota > 0: // With a quota of zero, the table is balanced without any move.
		return undoesDeparture
	}
	return noBenefit
}

// cost is lower for a stronger claim. Sparing a move is worth half a partition, so that a balanced
// table stays as it is.
func (c claim) cost() float64 {
	if c.benefit != noBenefit {
		return c.bin.Surplus - 0.5
	}
	return c.bin.Surplus
}

func strongerFirst(a, b claim) int {
	return cmp.Or(cmp.Compare(a.cost(), b.cost()), cmp.Compare(b.benefit, a.benefit), cmp.Compare(b.fraction, a.fraction))
}

// setQuotas divides count partitions among the bins by weight, within their caps. It rounds the
// zones first and then the workers within each zone, so that both are within one of their share.
func setQuotas(bins []*bin, count int) {
	bins, count, weight := fillCapped(bins, count)
	left := count
	var zones []string
	byZone := map[string][]claim{}
	for _, b := range bins {
		exact := int64(count) * int64(b.Weight)
		b.quota = int(exact / int64(weight))
		left -= b.quota
		if fraction := int(exact % int64(weight)); fraction > 0 {
			if byZone[b.Zone] == nil {
				zones = append(zones, b.Zone)
			}
			byZone[b.Zone] = append(byZone[b.Zone], claim{fraction, b.benefitOfRounding(), b})
		}
	}
	var zoneClaims []claim
	for _, zone := range zones {
		claims, sum := byZone[zone], 0
		slices.SortStableFunc(claims, strongerFirst)
		for _, c := range claims {
			sum += c.fraction
		}
		whole := sum / weight
		for _, c := range claims[:whole] {
			c.bin.quota++
		}
		left -= whole
		if sum%weight > 0 {
			zoneClaims = append(zoneClaims, claim{sum % weight, claims[whole].benefit, claims[whole].bin})
		}
	}
	slices.SortStableFunc(zoneClaims, strongerFirst)
	for _, c := range zoneClaims[:min(left, len(zoneClaims))] {
		c.bin.quota++
	}
}

// fillCapped gives the bins whose share reaches their cap that cap as their quota. It returns the
// other bins, the partitions that remain for them, and their total weight.
func fillCapped(bins []*bin, count int) (rest []*bin, left, weight int) {
	rest = slices.Clone(bins)
	for {
		weight, left = 0, count
		for _, b := range rest {
			weight += b.Weight
		}
		before := len(rest)
		rest = slices.DeleteFunc(rest, func(b *bin) bool {
			full := b.Max > 0 && int64(count)*int64(b.Weight) >= int64(b.Max)*int64(weight)
			if full {
				b.quota, left = b.Max, left-b.Max
			}
			return full
		})
		if len(rest) == before {
			return rest, left, weight
		}
		count = left
	}
}
