// Package functions runs every kind of the user's functions against every mistake: errors, panics, hangs and
// crashes. A new kind of function needs a row in kinds_test.go.
//
// It also checks one rule for all tools: a bad key harms only itself, and work that no process runs raises an alert.
// A new tool needs a row in tools_test.go.
package functions
