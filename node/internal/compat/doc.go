// Package compat holds the tests that keep the compatibility promises in docs/upgrades.md.
package compat
