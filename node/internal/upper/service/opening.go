package service

import (
	"encoding/json"
	"net/http"
	"path"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// openingPatience is how long a request waits for a node that is opening. An ordinary opening is shorter, so
// a script that asks as soon as the port accepts connections gets the node's answer.
const openingPatience = 2 * time.Second

// An opening serves the routes for operators from the start of the process, and passes them on once the node
// is open. Some platforms list a process in DNS only after /livez has passed, while the node may need that
// list to open. The zero value is ready.
type opening struct {
	seedErr  atomic.Pointer[error] // why the node waits for a seed
	instance atomic.Pointer[Instance]
	opened   syncx.Signal
}

func (o *opening) noteSeedWait(err error) { o.seedErr.Store(&err) }

func (o *opening) finish(i *Instance) {
	o.instance.Store(i)
	o.opened.Fire()
}

func (o *opening) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	dir, name := path.Split(r.URL.Path)
	reason := "the node is opening"
	if err := o.seedErr.Load(); err != nil {
		reason = "the node waits for a seed to choose its address: " + base.Redact((*err).Error())
	} else if name != "livez" {
		syncx.SleepOrWake(r.Context(), o.opened.Done(), openingPatience)
	}
	switch i := o.instance.Load(); {
	case i != nil:
		i.ServeHTTP(w, r)
	case name == "livez":
		_, _ = w.Write([]byte("ok\n")) // An error means that the client is gone.
	case path.Base(dir) == "v1":
		refuseAPI(w, reason)
	default:
		http.Error(w, reason, http.StatusServiceUnavailable)
	}
}

// refuseAPI answers as the admin API of a node without a cluster does. A client would take any other answer
// for that of a proxy, and could not tell whether its change was made.
func refuseAPI(w http.ResponseWriter, reason string) {
	const code = "no_quorum"
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Oarlock-Outcome", code)
	w.WriteHeader(http.StatusServiceUnavailable)
	_ = json.NewEncoder(w).Encode(map[string]admin.Error{"error": {Code: code, Message: reason}}) // The client may be gone.
}
