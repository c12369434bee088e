package moves

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/env"
)

// A slowLog counts the logged changes, and takes a millisecond for each line.
type slowLog struct{ changes atomic.Int64 }

func (l *slowLog) Write(line []byte) (int, error) {
	time.Sleep(time.Millisecond)
	l.changes.Add(int64(bytes.Count(line, []byte("holder changed"))))
	return len(line), nil
}

// A new worker takes keys from many nodes at once. Their lines must not overflow the log's queue together.
func TestRecorder_ManyFormerHoldersLoseNoLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const formers, keys = 200, 5000
		log := &slowLog{}
		rt := base.NewRuntime(base.Config{}, &env.Env{Clock: env.NewVirtual(time.Now())}, hclog.New(&hclog.LoggerOptions{Output: log}), nil)
		r := NewRecorder(rt, "self", nil, nil, nil)
		for i := range keys {
			key := Key("set", fmt.Sprint(i))
			r.Assigned(key, Former{Node: fmt.Sprint(i % formers), Vacant: true}) // A vacancy needs no peer to ask.
			r.Began(key, 1)
		}
		time.Sleep(time.Minute)
		if got := log.changes.Load(); got != keys {
			t.Errorf("got %d lines, want %d", got, keys)
		}
	})
}

// A logger that is behind must not delay a shutdown while its queue has room.
func TestRecorder_FlushDoesNotWaitForTheLogger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rt := base.NewRuntime(base.Config{}, &env.Env{Clock: env.NewVirtual(time.Now())}, hclog.New(&hclog.LoggerOptions{Output: &slowLog{}}), nil)
		defer rt.FlushLog()
		r := NewRecorder(rt, "self", nil, nil, &fakeShard{counters: map[string]int64{}})
		go r.Run(t.Context()) // Stops with the test.
		rt.Log.Info("another line")
		r.Assigned(Shard(1), Former{Vacant: true})
		r.Began(Shard(1), 1)
		began := time.Now()
		r.Flush(t.Context())
		if took := time.Since(began); took != 0 {
			t.Errorf("Flush took %v, want no wait", took)
		}
		wantStored(t, r, Shard(1), 1)
	})
}
