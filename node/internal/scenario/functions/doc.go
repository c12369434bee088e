// Package functions runs every kind of the user's functions against every mistake: errors, panics, hangs and
// crashes. A new kind of function needs a row in kinds_test.go.
package functions
