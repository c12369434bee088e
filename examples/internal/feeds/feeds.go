// Package feeds stands in for the systems around the poller example: endless feeds, and a slow webhook.
package feeds

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strconv"
	"time"
)

// BatchSize is the number of events in a batch. Events are consecutive numbers from 1.
const BatchSize = 10

// A Delivery describes a batch that has reached the webhook.
type Delivery struct {
	Feed  string
	First int // the first event
	Token uint64
}

type batch struct {
	Events []int  `json:"events"`
	Next   string `json:"next"`
}

// Handler serves the feeds at GET /FEED, and the webhook at POST /FEED. The webhook calls report, and
// answers after the delay.
func Handler(delay time.Duration, report func(Delivery)) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{feed}", serveBatch)
	mux.HandleFunc("POST /{feed}", func(w http.ResponseWriter, r *http.Request) {
		var b batch
		token, err := strconv.ParseUint(r.Header.Get("Fencing-Token"), 10, 64)
		if err == nil {
			err = json.NewDecoder(r.Body).Decode(&b)
		}
		if err != nil || len(b.Events) == 0 {
			http.Error(w, "send events and a Fencing-Token", http.StatusBadRequest)
			return
		}
		report(Delivery{r.PathValue("feed"), b.Events[0], token})
		select {
		case <-time.After(delay):
		case <-r.Context().Done():
		}
	})
	return mux
}

func serveBatch(w http.ResponseWriter, r *http.Request) {
	after, err := strconv.Atoi(cmp.Or(r.FormValue("after"), "0"))
	if err != nil {
		http.Error(w, "after must be a number", http.StatusBadRequest)
		return
	}
	b := batch{Next: strconv.Itoa(after + BatchSize)}
	for i := range BatchSize {
		b.Events = append(b.Events, after+1+i)
	}
	_ = json.NewEncoder(w).Encode(b) // An error means that the client is gone.
}
