//go:build integration

package compat_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/memnet"
)

// raiseTime is ample virtual time for the owners to raise the format.
const raiseTime = 10 * time.Second

// A held cluster stays at its format through an upgrade and can be rolled back. Lifting the last
// hold raises the format, in the directories and in request headers, and ends the window.
func TestMaxFormat_HoldsUntilLifted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		holds := []uint32{1, 1, 1}
		var header atomic.Uint32
		c := nodetest.New(t, 3, &nodetest.Options{
			Formats: []uint32{1, 1, 1},
			Config:  func(i int, c *node.Config) { c.MaxFormat = holds[i] },
			Env:     func(_ int, e *env.Env) { spyOnHeaders(e, &header) },
		})
		expect := func(step string, format uint32) {
			t.Helper()
			time.Sleep(raiseTime)
			header.Store(0)
			for i, n := range c.Nodes() {
				if _, err := n.ShardAt(1).Put(t.Context(), step, nil, nil); err != nil {
					t.Fatalf("%s: node %d: %v", step, i, err)
				}
				if s := n.Status(); s.FormatInUse != format || s.MaxFormat != holds[i] || s.Format != 1 {
					t.Fatalf("%s: node %d: got format %d, hold %d, bootstrap format %d, want %d, %d, 1",
						step, i, s.FormatInUse, s.MaxFormat, s.Format, format, holds[i])
				}
			}
			if got := header.Load(); got != format {
				t.Errorf("%s: request headers carry version %d, want %d", step, got, format)
			}
		}
		c.AwaitReady()
		restart(c, 2, 0, 1, 2)
		expect("upgraded", 1)
		if got := c.Node(0).Status().BinaryFormat; got != 2 {
			t.Errorf("BinaryFormat: got %d, want 2", got)
		}
		restart(c, 1, 0, 1, 2)
		expect("rolled back", 1)

		holds[0], holds[1] = 0, 0
		restart(c, 2, 2, 1, 0)
		expect("one node holds", 1)
		holds[2] = 0
		restart(c, 2, 2)
		expect("lifted", 2)

		c.Shutdown(0)
		c.Binary(0, 1)
		if err := c.TryRestart(0); !errors.Is(err, node.ErrInvalid) {
			t.Fatalf("old binary after the raise: got %v, want ErrInvalid", err)
		}
		c.Binary(0, 2)
		holds[0] = 1
		c.Restart(0)
		c.AwaitReady()
		expect("held too late", 2)
	})
}

// New binaries that hold the format bootstrap a cluster, and create directories, that an old binary
// can take over.
func TestMaxFormat_AppliesToBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{
			Formats: []uint32{2, 2, 2},
			Config:  func(_ int, c *node.Config) { c.MaxFormat = 1 },
		})
		c.AwaitReady()
		if _, err := c.Node(0).ShardAt(1).Put(t.Context(), "k", []byte("v"), nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(raiseTime)
		restart(c, 1, 0, 1, 2)
		if r, err := c.Node(0).ShardAt(1).Get(t.Context(), "k"); err != nil || string(r.Value) != "v" {
			t.Errorf("after the rollback: got %q, %v, want v", r.Value, err)
		}
	})
}

// A new node that holds a format which the cluster has left is not ready, and names the setting.
func TestMaxFormat_BelowTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 1, &nodetest.Options{Formats: []uint32{2, 2}})
		c.AwaitReady()
		i := c.Add(func(c *node.Config) { c.MaxFormat = 1 })
		time.Sleep(raiseTime)
		w := httptest.NewRecorder()
		c.Node(i).Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", nil))
		if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "MaxFormat") {
			t.Errorf("/readyz: got %d %q, want 503 that names MaxFormat", w.Code, w.Body)
		}
	})
}

// restart restarts the nodes one at a time with a binary that supports the format.
func restart(c *nodetest.Cluster, format uint32, nodes ...int) {
	for _, i := range nodes {
		c.Shutdown(i)
		c.Binary(i, format)
		c.Restart(i)
		c.AwaitReady()
	}
}

// spyOnHeaders stores the version of every request that the node sends to a shard's owner.
func spyOnHeaders(e *env.Env, version *atomic.Uint32) {
	listen := e.Listen
	e.Listen = func(bind, advertise string, log hclog.Logger) (transport.Transport, error) {
		tr, err := listen(bind, advertise, log)
		if err != nil {
			return nil, err
		}
		return spyTransport{tr.(*memnet.Endpoint), version}, nil
	}
}

type spyTransport struct {
	*memnet.Endpoint
	version *atomic.Uint32
}

func (s spyTransport) Dial(ctx context.Context, p transport.Proto, addr string) (net.Conn, error) {
	conn, err := s.Endpoint.Dial(ctx, p, addr)
	if err != nil || p != transport.RPC {
		return conn, err
	}
	return spyConn{conn, s.version}, nil
}

type spyConn struct {
	net.Conn
	version *atomic.Uint32
}

func (s spyConn) Write(b []byte) (int, error) {
	const kindRequest, methodAt, bodyAt = 2, 9, 19 // the layout of a request in package rpc
	for r := bytes.NewReader(b); ; {
		frame, err := transport.ReadFrame(r, nil, len(b))
		if err != nil {
			return s.Conn.Write(b)
		}
		var q wire.OwnerRequest
		if frame[0] == kindRequest && uint16(frame[methodAt]) == wire.MethodOwner && q.UnmarshalVT(frame[bodyAt:]) == nil {
			s.version.Store(q.GetHeader().GetVersion())
		}
	}
}
