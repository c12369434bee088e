// Package logging configures the standard loggers during initialization, as a package of a service
// might. It does not import oarlock, so it is initialized before dragonboat.
package logging

import (
	"log"
	"log/slog"
	"os"
)

func init() {
	switch os.Getenv("OARLOCK_HOSTPROC_LOGGING") {
	case "log":
		log.SetOutput(os.Stdout)
		log.SetFlags(log.Lshortfile)
		log.SetPrefix("app: ")
	case "slog":
		slog.SetDefault(slog.New(slog.NewTextHandler(os.Stdout, nil)))
	}
}
