package service

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// OutliveTerminal lets a program that runs nodes shut down gracefully when its terminal or its log
// goes away. SIGHUP ends the context, unless it is ignored as under nohup. A terminal may send that signal
// twice, so a second one does nothing. Writes to a closed pipe fail instead of ending the process.
func OutliveTerminal(parent context.Context) (_ context.Context, restore func()) {
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE)
	if signal.Ignored(syscall.SIGHUP) {
		return parent, func() { signal.Stop(broken) }
	}
	ctx, stop := signal.NotifyContext(parent, syscall.SIGHUP)
	return ctx, func() {
		stop()
		signal.Stop(broken)
	}
}
