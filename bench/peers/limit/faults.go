package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/limit"
)

// A bucket takes far longer to refill than a failover takes, so a lost bucket shows as an excess.
const faultKeys, faultRate, faultBurst = 32, 5, 100

// A span is a period on the machine's clock.
type span struct{ From, To time.Time }

// A call is a call of Allow that was allowed or failed.
type call struct {
	span
	Key            int
	Strict, Failed bool
}

// checkFaults restarts each member under load, first gracefully and then by killing it. It fails if
// any key got more in any period than the limiter promises.
func checkFaults(ctx context.Context, c *cluster) (broken error) {
	fmt.Println("\n| Scenario | Strict | Allowed | Burst plus rate | Largest excess of a key | Failed calls | Slowest call |\n| --- | --- | --- | --- | --- | --- | --- |")
	for _, scenario := range []string{"rollout", "kills"} {
		began := time.Now()
		kills, err := c.restartAll(ctx, scenario)
		if err != nil {
			return err
		}
		budget := faultKeys * (faultBurst + faultRate*time.Since(began).Seconds())
		for _, strict := range []bool{false, true} {
			h, err := readHistory(filepath.Join(c.Dir, scenario), strict)
			if err != nil {
				return err
			}
			fmt.Printf("| %s | %v | %d | %.0f | %.0f | %d | %v |\n", scenario, strict, h.allowed, budget, h.excess(nil), h.failed, h.slowest.Round(time.Millisecond))
			if h.allowed == 0 || h.excess(kills) > 0 || strict && h.excess(nil) > 0 {
				broken = errors.Join(broken, fmt.Errorf("%s, strict %v: the allowed count breaks the promise", scenario, strict))
			}
		}
	}
	return broken
}

// restartAll restarts one member after another while all record their calls.
func (c *cluster) restartAll(ctx context.Context, scenario string) (kills []span, err error) {
	record := order{Op: opRecord, Name: scenario}
	if _, err := c.AskAll(record); err != nil {
		return nil, err
	}
	for i := range members {
		if err := harness.Sleep(ctx, 2*time.Second); err != nil {
			return nil, err
		}
		from := time.Now()
		if scenario == "kills" {
			c.Kill(i)
			kills = append(kills, span{from, time.Now()})
		} else {
			c.Stop(i)
		}
		if err := c.startMember(ctx, i); err != nil {
			return nil, err
		}
		for _, o := range []order{{Op: opReady}, record} {
			if _, err := c.Ask(i, o); err != nil {
				return nil, err
			}
		}
	}
	if err := harness.Sleep(ctx, 2*time.Second); err != nil {
		return nil, err
	}
	_, err = c.AskAll(order{Op: opStop})
	return kills, err
}

// record asks for far more than the limit until stop is called. The members have 2, 6 and 10 callers,
// so they ask unevenly. Each call is written at once, because the process may be killed.
func (m *member) record(ctx context.Context, scenario string) (stop func() error, err error) {
	f, err := os.OpenFile(filepath.Join(m.Layout.Dir, scenario), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	running, cancel := context.WithCancel(ctx)
	var g errgroup.Group
	for i := range 2 + 4*m.Index {
		g.Go(func() error {
			strict := i%2 == 0
			l, err := limit.New(m.node, fmt.Sprint(scenario, strict), limit.Rate{Count: faultRate, Per: time.Second, Burst: faultBurst}, &limit.Options{Strict: strict})
			for err == nil && harness.Sleep(running, 2*time.Millisecond) == nil {
				key, from := rand.N(faultKeys), time.Now()
				r, failure := l.Allow(ctx, strconv.Itoa(key), 1)
				if r.Allowed || failure != nil && !errors.Is(failure, node.ErrClosed) {
					err = json.NewEncoder(f).Encode(call{span{from, time.Now()}, key, strict, failure != nil})
				}
			}
			return err
		})
	}
	return func() error {
		cancel()
		return errors.Join(g.Wait(), f.Close())
	}, nil
}

// A history is the recorded calls of one limiter.
type history struct {
	grants          [faultKeys][]span
	allowed, failed int
	slowest         time.Duration
}

func readHistory(path string, strict bool) (*history, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	h := &history{}
	for in := json.NewDecoder(f); in.More(); {
		var c call
		switch err := in.Decode(&c); {
		case err != nil:
			return nil, err
		case c.Strict != strict:
			continue
		case c.Failed:
			h.failed++
		default:
			h.allowed++
			h.grants[c.Key] = append(h.grants[c.Key], c.span)
		}
		h.slowest = max(h.slowest, c.To.Sub(c.From))
	}
	return h, nil
}

// excess returns the most tokens that any key got in any period beyond the burst, the rate, and one
// more burst for each kill in that period. A call counts if it lies wholly within the period.
func (h *history) excess(kills []span) (most float64) {
	for _, grants := range h.grants {
		slices.SortFunc(grants, func(a, b span) int { return a.To.Compare(b.To) })
		for _, first := range grants {
			count := 0.0
			for _, last := range grants {
				if last.From.Before(first.From) {
					continue
				}
				// The wall clock may be slewed by 0.05% against the clock of the buckets.
				promised := faultBurst + faultRate*last.To.Sub(first.From).Seconds()*1.0005
				for _, k := range kills {
					if k.To.After(first.From) && k.From.Before(last.To) {
						promised += faultBurst
					}
				}
				count++
				most = max(most, math.Ceil(count-promised))
			}
		}
	}
	return most
}
