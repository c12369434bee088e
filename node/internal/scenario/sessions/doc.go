// Package sessions tests sessions: renewal, expiry, TTL bounds and ephemeral records.
package sessions
