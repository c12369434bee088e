// Package compat runs the command oarlock-etcd of the previous release beside that of the working tree.
package compat
