//go:build integration && unix

package librarytest

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// The libraries behave alike on the holder and on the relays, and a rollout cuts no call.
func TestLibraries(t *testing.T) {
	cluster := startCluster(t)
	for i, p := range cluster {
		t.Run(fmt.Sprint("Timeout/", i), func(t *testing.T) { timeOut(t, p) })
		for _, router := range []string{"chi", "gin"} {
			name := fmt.Sprint("/", router, "/", i)
			t.Run("SendAndClose"+name, func(t *testing.T) { sendAndClose(t, p, router) })
			t.Run("PostAndClose"+name, func(t *testing.T) { postAndClose(t, p, router) })
			t.Run("RefusedUpload"+name, func(t *testing.T) { uploadTooMuch(t, p, router) })
		}
	}
	for _, p := range cluster {
		restartUnderLoad(t, p, cluster)
	}
}

func timeOut(t *testing.T, p *process) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for range 10 {
		wg.Go(func() { // Stops with the response.
			if got := p.get("/chi/wait"); got != "504 " {
				t.Errorf("got %q, want 504", got)
			}
		})
	}
}

func countOf(t *testing.T, p *process) (count int) {
	t.Helper()
	_, err := fmt.Sscanf(p.get("/chi/count"), "200 %d", &count)
	check(t, err)
	return count
}

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

func dialSocket(t *testing.T, p *process, router string) *websocket.Conn {
	t.Helper()
	conn, _, err := websocket.Dial(within(t), "ws://"+p.addr+"/"+router+"/socket", nil) //nolint:bodyclose // The connection owns the body.
	check(t, err)
	return conn
}

func sendAndClose(t *testing.T, p *process, router string) {
	const messages = 20
	before, conn := countOf(t, p), dialSocket(t, p, router)
	for range messages {
		check(t, conn.Write(t.Context(), websocket.MessageText, []byte("hello")))
	}
	check(t, conn.CloseNow())
	p.await(t, "/chi/count", fmt.Sprint("200 ", before+messages))
}

// post sends a request line and a Host header, followed by rest.
func post(t *testing.T, p *process, router, rest string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", p.addr)
	check(t, err)
	check(t, conn.SetDeadline(time.Now().Add(patience)))
	_, err = fmt.Fprintf(conn, "POST /%s/message HTTP/1.1\r\nHost: room\r\n%s", router, rest)
	check(t, err)
	return conn
}

func postAndClose(t *testing.T, p *process, router string) {
	const messages = 150
	before := countOf(t, p)
	for range messages {
		check(t, post(t, p, router, "Content-Length: 5\r\n\r\nhello").Close())
	}
	p.await(t, "/chi/count", fmt.Sprint("200 ", before+messages))
}

// uploadTooMuch goes on writing after the response has come. A reset would fail those writes.
func uploadTooMuch(t *testing.T, p *process, router string) {
	chunk := fmt.Sprintf("1000\r\n%s\r\n", make([]byte, 0x1000))
	began := time.Now()
	conn := post(t, p, router, "Transfer-Encoding: chunked\r\n\r\n"+chunk)
	defer conn.Close()
	for _, part := range []string{chunk, chunk, "0\r\n\r\n"} {
		<-time.After(10 * time.Millisecond)
		_, err := fmt.Fprint(conn, part)
		if err != nil && time.Since(began) >= 500*time.Millisecond {
			t.Skip("this machine is too slow to write before net/http closes the connection")
		}
		check(t, err)
	}
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	check(t, err)
	defer res.Body.Close()
	if res.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("got %d, want 413", res.StatusCode)
	}
}

// restartUnderLoad restarts p while it has a WebSocket, and while every process has a tool call.
func restartUnderLoad(t *testing.T, p *process, cluster []*process) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, socket := within(t), dialSocket(t, p, "gin")
	wg.Go(func() { // Stops with ctx at the latest.
		if _, _, err := socket.Read(ctx); websocket.CloseStatus(err) != websocket.StatusGoingAway {
			t.Errorf("WebSocket: got %v, want status 1001", err)
		}
	})
	for _, front := range cluster {
		waiting, begun := context.WithCancel(ctx)
		wg.Go(func() { // Stops with ctx at the latest.
			defer begun()
			if err := callTool(ctx, front, begun); err != nil {
				t.Errorf("call at %s during the restart of %s: %v", front.addr, p.addr, err)
			}
		})
		<-waiting.Done()
	}
	p.restart(t)
}

func callTool(ctx context.Context, p *process, begun func()) error {
	client := mcp.NewClient(&mcp.Implementation{Name: "test"}, &mcp.ClientOptions{
		ProgressNotificationHandler: func(context.Context, *mcp.ProgressNotificationClientRequest) { begun() },
	})
	session, err := client.Connect(ctx, &mcp.StreamableClientTransport{Endpoint: "http://" + p.addr + "/chi/mcp"}, nil)
	if err != nil {
		return err
	}
	defer session.Close()
	result, err := session.CallTool(ctx, &mcp.CallToolParams{Name: "work", Meta: mcp.Meta{"progressToken": "work"}})
	if err == nil && result.IsError {
		return fmt.Errorf("the tool has failed: %v", result.Content)
	}
	return err
}
