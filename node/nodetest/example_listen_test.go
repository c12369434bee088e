package nodetest_test

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"testing"

	"github.com/oarlock/oarlock/node/nodetest"
)

// The package's example passes. This test is in another file, because godoc shows a whole
// file only if the file has no tests.
func TestExample_Failover(t *testing.T) { testFailover(t) }

// A Web carries a service's own HTTP traffic in memory, under any host name.
func ExampleWeb() {
	var web nodetest.Web
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "hello from", r.Host)
	})}
	go server.Serve(web.Listen("app-0:80")) // Stops at Close.
	defer server.Close()

	client := &http.Client{Transport: &http.Transport{DialContext: web.DialContext}}
	response, err := client.Get("http://app-0/")
	if err != nil {
		log.Fatal(err)
	}
	defer response.Body.Close()
	if _, err := io.Copy(os.Stdout, response.Body); err != nil {
		log.Fatal(err)
	}
	// Output: hello from app-0
}
