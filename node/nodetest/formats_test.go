package nodetest_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node/nodetest"
)

// panicsOnFatal is a testing.TB whose Fatalf panics with its message.
type panicsOnFatal struct{ testing.TB }

func (panicsOnFatal) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// A simulated binary with a format below 6 fails the test, and the message names the setting.
func TestFormats_BelowTheOldest(t *testing.T) {
	for want, use := range map[string]func(testing.TB){
		"Formats[1] = 5: give 0 or at least 6": func(t testing.TB) { nodetest.New(t, 2, &nodetest.Options{Formats: []uint32{6, 5}}) },
		"Binary = 1: give 0 or at least 6":     func(t testing.TB) { nodetest.New(t, 1, nil).Binary(0, 1) },
	} {
		synctest.Test(t, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got the failure %q, want %q", got, want)
				}
			}()
			use(panicsOnFatal{t})
		})
	}
}
