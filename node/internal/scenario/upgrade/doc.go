// Package upgrade tests the wait before a new format, during which an upgrade can be rolled back. The
// formats that wait here exist only in nodetest.
package upgrade
