// Package logbridge brings the logs of what we build on to the node's one hclog.Logger, and keeps their ways of ending the
// process from ending it.
//
// Attach routes dragonboat's process-wide loggers to the nodes that live in this process. Pebble is the logger for a
// pebble/v2 store: its Fatalf reports the failure and freezes the store instead of exiting, and its FS keeps failed writes from coming to that. Slog lets a *slog.Logger stand
// where an hclog.Logger is asked for. Lines keep a logger that hangs from holding up who logs. SettingsFiles finds the files by which dragonboat can be changed from outside.
//
// It decides no log levels beyond the mapping. It lengthens the store's log ahead of its writes, and notes in one file of its own what is synced, by which CheckSynced tells damage
// from a crash. Its goroutines run the store's calls and its Close, and write
// Lines. Opened has files opened again when there was no file descriptor for a moment.
package logbridge
