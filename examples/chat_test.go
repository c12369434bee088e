//go:build integration && unix

package examples

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

// The visitors of a room see every message once and in the same order, through a rollout, a scale-out
// and a kill. Empty rooms stop, and start again with their history.
func TestMixed_Chat(t *testing.T) {
	d := deploy(t, "chat", "--idle=2s")
	wantChatPage(t, d.anyURL())
	var visitors []*visitor
	for i := range 24 {
		room := &chatRoom{name: fmt.Sprint("room-", i)}
		visitors = append(visitors, &visitor{d: d, room: room, name: "ann"}, &visitor{d: d, room: room, name: "bob"})
	}
	awaitProgress := func() {
		before := make([]int64, len(visitors))
		for i, v := range visitors {
			before[i] = v.confirmed.Load()
		}
		for i, v := range visitors {
			d.await("a message in "+v.room.name, func() bool { return v.confirmed.Load() > before[i] })
		}
	}
	leave := enter(t, visitors)
	awaitProgress()
	d.rollOut()
	awaitProgress()
	d.awaitReady(d.start("d"))
	d.awaitTasks("rooms", "rooms in every process", func(keys map[string][]string) bool { return len(keys) == 4 })
	awaitProgress()
	d.stop("b", syscall.SIGKILL)
	awaitProgress()

	leave()
	d.awaitTasks("rooms", "the end of all rooms", func(keys map[string][]string) bool { return len(keys) == 0 })
	enter(t, visitors)
	awaitProgress()
}

func wantChatPage(t *testing.T, url string) {
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if page, _ := io.ReadAll(response.Body); !strings.Contains(string(page), "new WebSocket") {
		t.Errorf("got %q, want the chat's page", page)
	}
}

// enter lets the visitors talk until leave is called.
func enter(t *testing.T, visitors []*visitor) (leave func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var talking sync.WaitGroup
	for _, v := range visitors {
		talking.Go(func() { // Stops with ctx.
			for tick := time.Tick(time.Second); ctx.Err() == nil; <-tick {
				v.talk(ctx, tick)
			}
		})
	}
	leave = func() {
		cancel()
		talking.Wait()
	}
	t.Cleanup(leave)
	return leave
}

// A chatRoom has the messages that any visitor has seen.
type chatRoom struct {
	name         string
	ids, numbers sync.Map // by number, and by ID
}

type chatMessage struct {
	Number int    `json:"number"`
	ID     string `json:"id"`
}

// A visitor behaves like the page: it reconnects, and repeats a message until it sees that message.
type visitor struct {
	d         *deployment
	room      *chatRoom
	name      string
	lastSeen  int
	confirmed atomic.Int64
}

// talk sends a message at each tick, until the connection ends.
func (v *visitor) talk(ctx context.Context, tick <-chan time.Time) {
	url := fmt.Sprintf("%s/rooms/%s?after=%d", v.d.anyURL(), v.room.name, v.lastSeen)
	conn, _, err := websocket.Dial(ctx, url, nil) //nolint:bodyclose // Dial closes the body.
	if err != nil {
		v.d.t.Logf("at %v: %v", time.Now(), err)
		return
	}
	defer conn.CloseNow()
	for ; ; <-tick {
		sent := chatMessage{ID: fmt.Sprint(v.name, v.confirmed.Load())}
		if wsjson.Write(ctx, conn, sent) != nil {
			return
		}
		for got := (chatMessage{}); got.ID != sent.ID; {
			if wsjson.Read(ctx, conn, &got) != nil {
				return
			}
			v.check(got)
		}
		v.confirmed.Add(1)
	}
}

func (v *visitor) check(got chatMessage) {
	id, _ := v.room.ids.LoadOrStore(got.Number, got.ID)
	number, _ := v.room.numbers.LoadOrStore(got.ID, got.Number)
	if got.Number != v.lastSeen+1 || id != got.ID || number != got.Number {
		v.d.t.Errorf("%s in %s: got %+v after number %d; earlier, that number had ID %v and that ID number %v",
			v.name, v.room.name, got, v.lastSeen, id, number)
	}
	v.lastSeen = got.Number
}
