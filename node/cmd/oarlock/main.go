// Command oarlock operates a cluster through its admin API, works on backups and data directories,
// and starts a local cluster for development. See docs/cli.md.
package main

import (
	"os"
	_ "time/tzdata" // for cron explain --zone on a system without zone files

	"github.com/oarlock/oarlock/node/cli"
)

func main() { os.Exit(cli.ExitCode(cli.New(nil).Execute())) }
