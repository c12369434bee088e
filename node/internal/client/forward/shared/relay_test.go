package shared

import (
	"io"
	"log"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/client/forward/hop"
	"github.com/oarlock/oarlock/node/internal/client/forward/inflight"
	"github.com/oarlock/oarlock/node/internal/client/forward/mux"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// streamFrom returns a stream whose peer sends the messages, and then resets it.
func streamFrom(t *testing.T, messages ...mux.Message) *mux.Stream {
	t.Helper()
	here, there := net.Pipe()
	dialer := mux.New(here, nil)
	go dialer.Run() // Both sides stop with the test.
	go mux.New(there, func(s *mux.Stream) {
		for _, m := range messages {
			_ = s.Post(m)
		}
		s.Close()
	}).Run()
	t.Cleanup(dialer.Close)
	s, err := dialer.Open(mux.Message{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// oneConn is a listener that fails after its connection.
type oneConn struct{ conn net.Conn }

func (*oneConn) Close() error   { return nil }
func (*oneConn) Addr() net.Addr { return &net.TCPAddr{} }

func (l *oneConn) Accept() (net.Conn, error) {
	conn := l.conn
	if conn == nil {
		return nil, net.ErrClosed
	}
	l.conn = nil
	return conn, nil
}

// No steps make a relay panic or hang in a real server, or repeat a request whose response has begun.
func FuzzRelay(f *testing.F) {
	refusal := encode(&wire.ForwardResponse{Action: wire.ForwardResponse_REFUSE})
	for _, status := range []int32{0, 7, 101, 103, 200, 404} {
		for action := range wire.ForwardResponse_CLOSE_WRITE + 2 {
			step := encode(&wire.ForwardResponse{Status: status, Action: action, Header: hop.EncodeHeader(http.Header{"A": {"b"}})})
			f.Add(step, []byte(nil), refusal, []byte("data"))
			f.Add(encode(&wire.ForwardResponse{Action: wire.ForwardResponse_HIJACK}), step, step, []byte(nil))
		}
	}
	f.Fuzz(func(t *testing.T, first, second, last, data []byte) {
		synctest.Test(t, func(t *testing.T) {
			stream := streamFrom(t, mux.Message{Meta: first}, mux.Message{Meta: second, Data: data}, mux.Message{Meta: last, Last: true})
			returned := make(chan struct{})
			server := &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				q := inflight.NewTracker(time.Second).BeginRelay(w, r)
				defer q.Finish()
				var upload Upload
				upload.whole(r)
				result := relayStream(&hop.Attempt{Request: q, Accepted: func() {}, Reserves404: true}, &upload, stream)
				if result.Outcome == hop.NotRun && q.Responded() {
					t.Error("the request would be repeated after its response has begun")
				}
				upload.Abandon(r.Context(), w, time.Second)
				close(returned)
			})}
			client, accepted := net.Pipe()
			_ = server.Serve(&oneConn{accepted})
			_ = client.SetDeadline(time.Now().Add(10 * time.Second))
			_, _ = io.WriteString(client, "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n")
			_, _ = io.Copy(io.Discard, client)
			_ = client.Close()
			time.Sleep(2 * lingerTime)
			select {
			case <-returned:
			default:
				t.Error("the relay has panicked or hangs")
			}
		})
	})
}

// A body keeps its data whatever ends it, and looks complete only if the relay says so.
func FuzzBody(f *testing.F) {
	for cause := range wire.ForwardEnd_CONN_CLOSED + 2 {
		f.Add(encode(&wire.ForwardEnd{Cause: cause, Trailer: hop.EncodeHeader(http.Header{"A": {"b"}})}))
	}
	f.Fuzz(func(t *testing.T, meta []byte) {
		a := &Arrival{}
		b := body{arrival: a, asked: true, trailer: http.Header{}}
		b.stream = streamFrom(t, mux.Message{Data: []byte("data")}, mux.Message{Meta: meta})
		var end wire.ForwardEnd
		valid := end.UnmarshalVT(meta) == nil
		complete := valid && (end.GetCause() == wire.ForwardEnd_COMPLETE || end.GetCause() == wire.ForwardEnd_CONN_CLOSED)
		if got, err := io.ReadAll(&b); string(got) != "data" || (err == nil) != complete {
			t.Errorf("got %q and %v, want the data and complete = %v", got, err, complete)
		}
	})
}
