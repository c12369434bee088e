// Package logbridge sends the logs of dragonboat and other libraries to the node's hclog.Logger.
//
//   - Attach routes dragonboat's process-wide loggers to the nodes that run in this process.
//   - Lines writes log lines asynchronously, so that a blocked logger does not block its callers.
//   - Repeats rate-limits repeated warnings and errors.
//   - Slog adapts a *slog.Logger to the hclog.Logger interface.
//   - SettingsFiles finds the files that override dragonboat's settings, so the node can warn.
package logbridge
