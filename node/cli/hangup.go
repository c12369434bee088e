package cli

import (
	"os"
	"os/signal"
	"syscall"
)

// outliveTerminal lets a command that runs nodes shut down gracefully when its terminal or its log
// goes away. SIGHUP ends r.ctx, unless it is ignored as under nohup. A terminal may send that signal
// twice, so a second one does nothing. Writes to a closed pipe fail instead of ending the process.
func (r *run) outliveTerminal() {
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE)
	r.atEnd(func() { signal.Stop(broken) })
	if !signal.Ignored(syscall.SIGHUP) {
		ctx, stop := signal.NotifyContext(r.ctx, syscall.SIGHUP)
		r.ctx = ctx
		r.atEnd(stop)
	}
}
