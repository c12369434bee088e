package service

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
)

// lateMachine has the given addresses, and reaches its peers only from fd00::1. The name "late" and
// the route to fd00::3 exist once isReady returns true.
func lateMachine(own string, isReady func() bool) machine {
	return machine{
		addresses: func() (all []net.Addr, _ error) {
			for ip := range strings.FieldsSeq(own) {
				all = append(all, &net.IPNet{IP: net.ParseIP(ip)})
			}
			return all, nil
		},
		lookup: func(ctx context.Context, host string) ([]string, error) {
			switch {
			case net.ParseIP(host) != nil:
				return []string{host}, nil
			case host == "late" && isReady():
				return []string{"fd00::2"}, ctx.Err()
			case host == "hangs":
				<-ctx.Done()
			}
			return nil, errors.New("no such host")
		},
		sourceFor: func(addr string) net.IP {
			switch {
			case addr == "127.0.0.1:1":
				return net.ParseIP("127.0.0.1")
			case addr == "[fd00::3]:1" && !isReady():
				return nil
			}
			return net.ParseIP("fd00::1")
		},
	}
}

// A node that has a choice of addresses waits for a seed, and says so. Other nodes start at once.
func TestMachine_AwaitAddress(t *testing.T) {
	const both = "10.0.0.1 fd00::1"
	for name, test := range map[string]struct {
		own, join, discover, want string
		wantWait                  bool
	}{
		"LateName":          {own: both, join: "late:1", want: "fd00::1", wantWait: true},
		"OwnNameOnLoopback": {own: both, join: "127.0.0.1:1,late:1", want: "fd00::1", wantWait: true},
		"FirstLookupHangs":  {own: both, join: "hangs:1,late:1", want: "fd00::1", wantWait: true},
		"LateRoute":         {own: "10.0.0.1", join: "[fd00::3]:1", want: "fd00::1", wantWait: true},
		"LateDiscover":      {own: both, discover: "[fd00::2]:1", want: "fd00::1", wantWait: true},
		"NeverResolves":     {own: both, join: "absent:1", want: "<nil>", wantWait: true},
		"OneSeedIsEnough":   {own: both, join: "absent:1,[fd00::2]:1", want: "fd00::1"},
		"OnlyAddress":       {own: "127.0.0.1 fe80::1 10.0.0.1", join: "late:1", want: "10.0.0.1"},
		"MalformedSeed":     {own: both, join: "late:99999", want: "10.0.0.1"},
		"NoSeeds":           {own: both, want: "10.0.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				began := time.Now()
				isReady := func() bool { return time.Since(began) > time.Minute }
				var log strings.Builder
				c := node.Config{Join: []string{test.join}, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})}
				if test.discover != "" {
					c.Discover = func(context.Context) ([]string, error) {
						if !isReady() {
							return nil, nil
						}
						return []string{test.discover}, nil
					}
				}
				if got := lateMachine(test.own, isReady).awaitAddress(ctx, c); got.String() != test.want {
					t.Errorf("got the address %v, want %s", got, test.want)
				}
				waited, warned := time.Since(began) > 0, strings.Contains(log.String(), "waiting for a seed")
				if waited != test.wantWait || warned != test.wantWait {
					t.Errorf("got a wait: %v, and a warning: %v, want %v for both", waited, warned, test.wantWait)
				}
			})
		})
	}
}
