// Package sqltest tests fence.SQL with real databases. It is a module of its own, so that oarlock
// does not force versions of SQL drivers on its users.
//
// The tests always use SQLite. They also use the servers whose connection strings are in
// OARLOCK_POSTGRES and OARLOCK_MYSQL.
package sqltest
