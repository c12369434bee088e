//go:build integration

package ownership_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// A journal collects what handlers have seen, for clients that get no response.
type journal struct {
	mu      sync.Mutex
	entries []string
}

func (j *journal) notef(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries = append(j.entries, fmt.Sprintf(format, args...))
}

func (j *journal) take() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	all := strings.Join(j.entries, ", ")
	j.entries = nil
	return all
}

func (j *journal) get(v visitor) string {
	response := v.get()
	return j.take() + ": " + response
}

// A rawConn is the connection of a client that writes HTTP/1 by hand.
type rawConn interface {
	net.Conn
	CloseWrite() error
}

// dial sends a request line and a Host header, followed by rest.
func (v visitor) dial(method, rest string) rawConn {
	to := v.request(method, nil).URL
	conn, err := v.DialContext(v.t.Context(), "tcp", to.Host+":80")
	if err != nil {
		panic(err)
	}
	v.t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(2 * time.Minute))
	fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: shop.test\r\n%s", method, to.RequestURI(), rest)
	return conn.(rawConn)
}

// dialUpgrade returns once the server has switched protocols.
func (v visitor) dialUpgrade(protocol string) (rawConn, *bufio.Reader) {
	conn := v.dial(http.MethodGet, "Connection: Upgrade\r\nUpgrade: "+protocol+"\r\n\r\n")
	from := bufio.NewReader(conn)
	if res, err := http.ReadResponse(from, nil); err == nil {
		_ = res.Body.Close()
	}
	return conn, from
}

// readResponse returns the status and the body, or the length of a long body.
func readResponse(from io.Reader) string {
	res, err := http.ReadResponse(bufio.NewReader(from), nil)
	if err != nil {
		return "aborted"
	}
	defer res.Body.Close()
	switch body, err := io.ReadAll(res.Body); {
	case err != nil:
		return "aborted"
	case len(body) > 100:
		return fmt.Sprint(res.StatusCode, len(body))
	default:
		return fmt.Sprintf("%d %s", res.StatusCode, body)
	}
}
