// Package librarytest runs chi, gin, coder/websocket and the MCP Go SDK through relays and a rollout,
// in real processes.
package librarytest
