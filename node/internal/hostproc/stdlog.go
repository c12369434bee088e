package hostproc

import (
	"log"
	"reflect"
	"strings"

	_ "github.com/lni/dragonboat/v4/logger" // takes over the standard logger, through capnslog

	"github.com/oarlock/oarlock/node/internal/hostproc/early"
)

// init undoes capnslog's changes to the standard logger. The default handler of log/slog writes
// through that logger, so it is restored too.
func init() {
	w := reflect.TypeOf(log.Writer())
	if w == nil || !strings.HasSuffix(w.PkgPath(), "/capnslog") {
		return // the program has configured the logger since
	}
	log.SetOutput(early.LogWriter)
	log.SetFlags(early.LogFlags)
	log.SetPrefix(early.LogPrefix)
}
