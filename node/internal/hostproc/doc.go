// Package hostproc limits the effects of the node's dependencies on the process that imports them.
//
// Importing the package restores the standard logger, which dragonboat takes over during
// initialization. [Warn] logs what is unusual about the process or its build.
//
// The package must be initialized right after dragonboat's logger, before other packages use the
// standard logger. Keep its imports few.
package hostproc
