package balance

import (
	"math"
	"testing"
)

// A shard moves to a better candidate. It moves between equal candidates only if it will not move
// back.
func TestChooseOwner(t *testing.T) {
	idle, full := candidate{}, candidate{runsOwn: true}
	free := func(room int) candidate { return candidate{runsOwn: true, freeSlots: room} }
	here := free(math.MaxInt) // the owner runs for the shard
	unfit := func(c candidate) candidate {
		c.unfit = true
		return c
	}
	for name, c := range map[string]struct {
		seats []candidate // of a, b, c
		self  string
		want  string
	}{
		"ThePreferredOne":              {[]candidate{idle, idle, idle}, "b", "a"},
		"ThePreferredOneIsHere":        {[]candidate{idle, idle, idle}, "a", "a"},
		"WhereOwnRuns":                 {[]candidate{idle, idle, free(5)}, "a", "c"},
		"WhereOwnRunsAndIsFull":        {[]candidate{idle, full, idle}, "a", "b"},
		"WhereThereIsRoom":             {[]candidate{full, full, free(1)}, "a", "c"},
		"ThePreferredOfThoseWithRoom":  {[]candidate{full, free(1), free(2)}, "a", "b"},
		"NotFromFullToFull":            {[]candidate{full, full, idle}, "b", "b"},
		"NotFromRunningToFull":         {[]candidate{full, here, free(9)}, "b", "b"},
		"NotIntoTheLastPlace":          {[]candidate{free(1), here, idle}, "b", "b"},
		"ToThePreferredWithMoreRoom":   {[]candidate{free(2), here, idle}, "b", "a"},
		"NotToALessPreferred":          {[]candidate{here, free(9), free(9)}, "a", "a"},
		"LeavingPrefersRoom":           {[]candidate{full, idle, free(1)}, "", "c"},
		"LeavingTakesAFullOne":         {[]candidate{idle, full, idle}, "", "b"},
		"LeavingTakesAnyone":           {[]candidate{idle, idle, idle}, "", "a"},
		"LeavingTakesThePreferredFree": {[]candidate{free(1), free(9), idle}, "", "a"},
		"OffAnUnfitNode":               {[]candidate{unfit(here), idle, free(1)}, "a", "c"},
		"NotToAnUnfitNode":             {[]candidate{unfit(free(9)), here, idle}, "b", "b"},
		"UnfitWithoutRoomElsewhere":    {[]candidate{full, unfit(here), idle}, "b", "b"},
		"NotFromUnfitToUnfit":          {[]candidate{unfit(free(9)), unfit(here), idle}, "b", "b"},
		"Nobody":                       {nil, "", ""},
	} {
		for i := range c.seats {
			c.seats[i].node = string(rune('a' + i))
		}
		if got := chooseOwner(c.seats, c.self); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
