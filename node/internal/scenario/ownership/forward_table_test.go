//go:build integration

package ownership_test

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/forward/inflight"
	"github.com/oarlock/oarlock/node/nodetest"
)

// serverTimeout is the read and write timeout of the servers in the table.
const serverTimeout = 3 * time.Second

// plain is the host of a server without a node.
const plain = 9

// A behaviour is something that net/http does.
type behaviour struct {
	serve     http.HandlerFunc
	ask       func(visitor) string // nil for a GET
	want      string               // how the plain server's result begins
	onlyHTTP1 bool
	// around, if set, is middleware around the handler of each server.
	around func(w http.ResponseWriter, r *http.Request, next http.Handler)
}

// A client gets the same from a plain server, from the holder and through a relay, with each protocol.
func TestNode_Forward_BehavesLikeNetHTTP(t *testing.T) {
	inEachWay(t, func(t *testing.T, c *nodetest.Cluster, s *site, front int) {
		table := responseBehaviours()
		maps.Copy(table, requestBehaviours())
		maps.Copy(table, connectionBehaviours())
		maps.Copy(table, middlewareBehaviours())
		maps.Copy(table, subrequestBehaviours())
		maps.Copy(table, contextBehaviours())
		maps.Copy(table, closingBehaviours())
		maps.Copy(table, stallBehaviours())
		around := func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if b := table[strings.Split(r.URL.Path, "/")[1]]; b.around != nil {
					b.around(w, r, next)
				} else {
					next.ServeHTTP(w, r)
				}
			})
		}
		handler := func(w http.ResponseWriter, r *http.Request) { table[strings.Split(r.URL.Path, "/")[1]].serve(w, r) }
		s.adjust = func(server *http.Server) { server.ConnContext = rememberConn }
		s.timeout = serverTimeout
		s.serve(plain, nil, noteConnection(around(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			handler(w, r)
			inflight.RemoveUploads(r) // The HTTP/2 server of Go 1.27 leaves the files.
		}))))
		s.forward(c, handler, around, noteConnection)
		for name, b := range table {
			if b.ask == nil {
				b.ask = func(v visitor) string { return v.get() }
			}
			for _, protocol := range []string{http1, https, h2c} {
				if b.onlyHTTP1 && protocol != http1 {
					continue
				}
				path, what := "/"+name+"/a%2Fb?q=%31+2", name+" with "+protocol
				want, got := b.ask(s.visitor(plain, protocol, path)), b.ask(s.visitor(front, protocol, path))
				wantPrefix(t, what+" on a plain server", want, b.want)
				if got != want {
					t.Errorf("%s:\n got %s\nwant %s", what, got, want)
				}
			}
		}
	})
}

type connectionKey struct{}

func connectionOf(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return fmt.Sprintln(host, r.TLS != nil, r.Proto, r.Host, r.Header["X-Forwarded-For"])
}

// noteConnection is middleware that tells the handler what it has seen, and sets a header.
func noteConnection(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Add("Vary", "Origin")
		// The server removes the uploads only of its own request, so this is no copy.
		*r = *r.WithContext(context.WithValue(r.Context(), connectionKey{}, connectionOf(r)))
		next.ServeHTTP(w, r)
	})
}

func respond(status int, body string, header ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for pair := range slices.Chunk(header, 2) {
			w.Header().Add(pair[0], pair[1])
		}
		w.WriteHeader(status)
		fmt.Fprint(w, body)
		w.Header().Set("Late", "value")
	}
}

func responseBehaviours() map[string]behaviour {
	return map[string]behaviour{
		"empty":       {serve: func(http.ResponseWriter, *http.Request) {}, want: "200 ;"},
		"guessedType": {serve: respond(201, "<html>", "Set-Cookie", "a=1", "Set-Cookie", "b=2", "Odd", "\xff"), want: "201 <html>"},
		"noContent":   {serve: respond(204, "dropped"), want: "204 ;"},
		"notFound":    {serve: http.NotFound, want: "404"},
		"long":        {serve: respond(200, strings.Repeat("0123456", 100_000)), want: "200 700000 bytes"},
		"tooShort":    {serve: respond(200, "abc", "Content-Length", "5"), want: "200 aborted"},
		"trailer":     {serve: respond(200, "abc", "Trailer", "late"), want: "200 abc"},
		"head":        {serve: respond(200, "abc"), ask: func(v visitor) string { return v.describe(v.request("HEAD", nil)) }, want: "200 ;"},
		"panic":       {serve: func(http.ResponseWriter, *http.Request) { panic("test") }, want: "no response"},
		"abort": {want: "200 aborted", serve: func(w http.ResponseWriter, _ *http.Request) {
			sendNow(w, "part")
			time.Sleep(time.Millisecond)
			panic(http.ErrAbortHandler)
		}},
		"tooLong": {want: "200 true", onlyHTTP1: true, serve: func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "4")
			fmt.Fprint(w, "true")
			if _, err := fmt.Fprint(w, "!"); !errors.Is(err, http.ErrContentLength) {
				panic(err)
			}
		}},
		"removedHeaders": {want: "200 abc; map[Content-Length:[3]]", serve: func(w http.ResponseWriter, _ *http.Request) {
			w.Header()["Content-Type"] = nil
			w.Header().Del("Vary")
			fmt.Fprint(w, "abc")
		}},
		"undeclaredTrailer": {want: "200 abc", serve: func(w http.ResponseWriter, _ *http.Request) {
			sendNow(w, "abc")
			w.Header().Set(http.TrailerPrefix+"Sum", "6")
		}},
		"range": {want: "206 bc", ask: func(v visitor) string { return v.get("Range", "bytes=1-2") }, serve: func(w http.ResponseWriter, r *http.Request) {
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader("abcd"))
		}},
		"earlyHints": {serve: respond(103, "abc", "Link", "</a>"), ask: withInterim(), want: "103[</a>] 200 abc"},
	}
}

// withInterim posts a body, and also describes the informational responses.
func withInterim(header ...string) func(visitor) string {
	return func(v visitor) (interim string) {
		r := v.request(http.MethodPost, strings.NewReader(strings.Repeat("x", 20_000)), header...)
		final := v.describe(r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
			Got1xxResponse: func(status int, h textproto.MIMEHeader) error {
				interim += fmt.Sprintf("%d%v ", status, h["Link"])
				return nil
			},
		})))
		return interim + final
	}
}

func requestBehaviours() map[string]behaviour {
	uploads := make(chan string, 1)
	echo := func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		fmt.Fprintln(w, len(body), err, r.Trailer, sha256.Sum256(body), r.ContentLength, r.TransferEncoding, r.RequestURI, r.URL, r.Header, connectionOf(r))
	}
	post := func(size int) func(visitor) string {
		return func(v visitor) string {
			return v.post(strings.Repeat("0123456", size)[:size], "Accept-Encoding", "gzip", "Te", "trailers", "A", "1", "A", "2")
		}
	}
	return map[string]behaviour{
		"noBody":    {serve: echo, want: "200 0 <nil>"},
		"smallBody": {serve: echo, ask: post(200), want: "200 200 <nil>"},
		"splitBody": {serve: echo, ask: post(12_000), want: "200 12000 <nil>"},
		"longBody":  {serve: echo, ask: post(700_000), want: "200 700000 <nil>"},
		"unread":    {serve: respond(401, "no"), ask: post(30_000), want: "401 no"},
		"continue":  {serve: echo, ask: withInterim("Expect", "100-continue"), want: "100[] 200 20000"},
		"declined":  {serve: respond(401, "no"), ask: withInterim("Expect", "100-continue"), want: "401 no"},
		"middleware": {want: "200 " + clientHost, serve: func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, r.Context().Value(connectionKey{}))
		}},
		"requestTrailer": {serve: echo, want: "200 3 <nil> map[Sum:[6]]", ask: func(v visitor) string {
			r := v.request(http.MethodPost, io.MultiReader(strings.NewReader("abc")))
			r.Trailer = http.Header{"Sum": {"6"}}
			return v.describe(r)
		}},
		"multipart": {
			serve: func(w http.ResponseWriter, r *http.Request) {
				err := r.ParseMultipartForm(1)
				file, _, _ := r.FormFile("f")
				uploads <- file.(*os.File).Name()
				fmt.Fprint(w, errors.Join(err, file.Close()))
			},
			ask: func(v visitor) string {
				got := v.post("--b\r\nContent-Disposition: form-data; name=f; filename=f\r\n\r\ncontent\r\n--b--\r\n", "Content-Type", "multipart/form-data; boundary=b")
				time.Sleep(time.Millisecond)
				return fmt.Sprint("left: ", os.Remove(<-uploads) == nil, ", ", got)
			},
			want: "left: false, 200 <nil>",
		},
	}
}

func connectionBehaviours() map[string]behaviour {
	canceled := make(chan error, 1)
	slow := func(deadline func() time.Time) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			for range 5 {
				if deadline != nil {
					_ = http.NewResponseController(w).SetWriteDeadline(deadline())
				}
				sendNow(w, "a")
				time.Sleep(serverTimeout * 3 / 10)
			}
		}
	}
	in := func(d time.Duration) func() time.Time { return func() time.Time { return time.Now().Add(d) } }
	return map[string]behaviour{
		"writeTimeout":    {serve: slow(nil), want: "200 aborted"},
		"liftedDeadline":  {serve: slow(func() time.Time { return time.Time{} }), want: "200 aaaaa"},
		"renewedDeadline": {serve: slow(in(time.Second)), want: "200 aaaaa"},
		"missedDeadline":  {serve: slow(in(time.Millisecond)), want: "200 aborted"},
		"readDeadline": {
			serve: func(w http.ResponseWriter, r *http.Request) {
				control, began := http.NewResponseController(w), time.Now()
				_ = control.SetWriteDeadline(time.Time{})
				_ = control.SetReadDeadline(began.Add(serverTimeout + time.Second))
				_, err := io.ReadAll(r.Body)
				fmt.Fprint(w, errors.Is(err, os.ErrDeadlineExceeded), time.Since(began).Round(time.Second))
			},
			ask:  func(v visitor) string { return v.describe(v.stalledUpload()) },
			want: "200 true 4s",
		},
		"fullDuplex": {
			serve: func(w http.ResponseWriter, r *http.Request) {
				sendNow(w, fmt.Sprintln(http.NewResponseController(w).EnableFullDuplex()))
				for lines := bufio.NewScanner(r.Body); lines.Scan(); {
					sendNow(w, lines.Text()+"\n")
				}
			},
			ask: func(v visitor) string {
				body, w := io.Pipe()
				defer w.Close()
				return converse(v.open(v.request(http.MethodPost, body)), w)
			},
			want: "<nil>\nping\nping\n",
		},
		"keptConnection": {
			serve: func(w http.ResponseWriter, r *http.Request) {
				conn, from := switchProtocols(w, r)
				go func() { // Stops when the client closes the connection.
					defer conn.Close()
					time.Sleep(2 * serverTimeout)
					fmt.Fprintln(conn, r.Context().Err())
					_, _ = io.Copy(conn, from)
				}()
			},
			ask: func(v visitor) string {
				conn := v.upgrade("echo")
				defer conn.Close()
				return converse(conn, conn.(io.Writer))
			},
			want: "context canceled\nping\nping\n", onlyHTTP1: true,
		},
		"clientLeaves": {
			serve: func(w http.ResponseWriter, r *http.Request) {
				sendNow(w, "a")
				time.Sleep(100 * time.Millisecond)
				canceled <- r.Context().Err()
			},
			ask: func(v visitor) string {
				_ = v.open(v.request(http.MethodGet, nil)).Close()
				time.Sleep(200 * time.Millisecond)
				return fmt.Sprint(<-canceled)
			},
			want: "context canceled",
		},
	}
}

// converse reads a greeting, and then sends two lines and reads the answer to each.
func converse(from io.Reader, to io.Writer) string {
	lines := bufio.NewReader(from)
	all, _ := lines.ReadString('\n')
	for range 2 {
		fmt.Fprintln(to, "ping")
		line, _ := lines.ReadString('\n')
		all += line
	}
	return all
}
