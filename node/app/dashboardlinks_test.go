//go:build integration

package app_test

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/oarlock/oarlock/node/app"
)

// A dashboard links to the address that another process has got from --listen.
func TestRun_DashboardLinks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() // It must outlast the services.
	var services sync.WaitGroup
	t.Cleanup(services.Wait)
	start := func(flags string) *logBuffer {
		log := &logBuffer{}
		args := strings.Fields(flags + " --bind 127.0.0.1:0 --http 127.0.0.1:0 --listen 127.0.0.1:0 --shutdown-delay 0s")
		services.Go(func() { log.run(t.Context(), args, func(context.Context, *app.App) error { return nil }) }) // Stops with the test.
		return log
	}
	first := start("--name first --bootstrap 1 --replicas 1 --shards 1 --dir " + dir)
	second := start("--name second --no-replicas --join " + first.value(t, "serving", "addr"))
	page := first.value(t, "serving", "url") + "/ui/nodes"
	link := `<a href="` + second.value(t, "serving", "url") + `/ui/overview">second</a>`
	first.await(t, "the link "+link, func() bool { return strings.Contains(get(page).body, link) })
}
