// Command upstream serves feeds and a webhook for a trial of the poller, and logs each delivery.
package main

import (
	"flag"
	"log"
	"net/http"
	"time"

	"github.com/oarlock/oarlock/examples/internal/feeds"
)

func main() {
	addr := flag.String("http", "127.0.0.1:9000", "the address to serve")
	delay := flag.Duration("delay", 3*time.Second, "how long the webhook needs for a batch")
	flag.Parse()
	log.Fatal(http.ListenAndServe(*addr, feeds.Handler(*delay, func(d feeds.Delivery) {
		log.Printf("%q: events %d to %d under token %d", d.Feed, d.First, d.First+feeds.BatchSize-1, d.Token)
	})))
}
