// Package compat runs the command oarlock-etcd of each release beside that of the working tree.
package compat
