// Package cli is the oarlock command line. The program node/cmd/oarlock runs it alone, and a
// service can mount it in its own cobra command:
//
//	root.AddCommand(cli.New(&cli.Options{Name: "cluster"}))
//	os.Exit(cli.ExitCode(root.Execute()))
//
// Most commands talk to the handler of package admin. They define no one-letter flags and no
// persistent hooks, so they do not collide with those of the parent command, and they never exit
// the process. Everything that they print is escaped, except for a value that get writes to a file
// or a pipe.
//
// The commands lock and once run any program with the rights of the process, and pass its output on
// unchanged. They start the running executable a second time, as a watchdog. That process runs some
// init functions, but never the main function.
//
// Each command has a --help, and docs/cli.md describes what the commands have in common.
package cli
