//go:build integration && unix

package librarytest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/go-chi/chi/v5/middleware"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/internal/compat/testenv"
	"github.com/oarlock/oarlock/node/task"
)

// serviceVariable makes the test binary run the service.
const serviceVariable = "LIBRARYTEST_SERVICE"

func TestMain(m *testing.M) {
	if os.Getenv(serviceVariable) != "" {
		app.Main(setUp)
		return
	}
	testenv.Isolated{M: m}.Run()
}

// setUp serves one task behind both routers.
func setUp(ctx context.Context, a *app.App) error {
	rooms, err := task.Open[string](ctx, a.Node, "rooms", &task.Options{OnDemand: true})
	if err != nil {
		return err
	}
	forward := rooms.Forward(func(*http.Request) string { return "room" })

	gin.SetMode(gin.ReleaseMode)
	engine := gin.New()
	engine.Use(gin.Recovery())
	engine.Any("/gin/*rest", gin.WrapH(forward))
	a.Mux.Handle("/gin/", engine)

	router := chi.NewRouter()
	router.Use(middleware.Recoverer, middleware.Compress(1))
	router.Handle("/chi/*", forward)
	router.With(middleware.Timeout(300*time.Millisecond)).Handle("/chi/wait", forward)
	a.Mux.Handle("/chi/", router)

	a.Go(func(ctx context.Context) error {
		return rooms.Run(ctx, func(ctx context.Context, t *task.Task[string]) error {
			t.Serve((&room{stopping: t.Stopping()}).routes())
			<-ctx.Done()
			return nil
		})
	})
	return nil
}

// A room counts the messages that it gets.
type room struct {
	stopping <-chan struct{}
	messages atomic.Int64
}

func (m *room) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/{router}/socket", m.serveSocket)
	mux.HandleFunc("/{router}/message", m.serveMessage)
	mux.HandleFunc("/{router}/count", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, m.messages.Load()) })
	mux.HandleFunc("/{router}/wait", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	tools := mcp.NewServer(&mcp.Implementation{Name: "room"}, nil)
	mcp.AddTool(tools, &mcp.Tool{Name: "work"}, work)
	mux.Handle("/{router}/mcp", mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return tools }, &mcp.StreamableHTTPOptions{Stateless: true}))
	return mux
}

func (m *room) serveMessage(w http.ResponseWriter, r *http.Request) {
	if _, err := io.Copy(io.Discard, http.MaxBytesReader(w, r.Body, 1000)); err != nil {
		w.WriteHeader(http.StatusRequestEntityTooLarge)
		return
	}
	m.messages.Add(1)
}

func (m *room) serveSocket(w http.ResponseWriter, r *http.Request) {
	conn, err := websocket.Accept(w, r, nil)
	if err != nil {
		return
	}
	defer conn.CloseNow()
	go func() { // Stops with the request.
		select {
		case <-m.stopping:
			_ = conn.Close(websocket.StatusGoingAway, "")
		case <-r.Context().Done():
		}
	}()
	for {
		if _, _, err := conn.Read(r.Context()); err != nil {
			return
		}
		time.Sleep(time.Millisecond) // The client is done long before the handler is.
		m.messages.Add(1)
	}
}

// work reports its start, and then takes two seconds.
func work(ctx context.Context, r *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, struct{}, error) {
	if err := r.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: r.Params.GetProgressToken()}); err != nil {
		return nil, struct{}{}, err
	}
	time.Sleep(2 * time.Second)
	return nil, struct{}{}, ctx.Err()
}
