package raftnet

import (
	"errors"
	"sync"
	"syscall"
	"time"
)

// falseAlarmPause is how long the refusals of a process are ignored after it has turned out to be
// alive. A firewall that comes and goes would otherwise cause an election each time.
const falseAlarmPause = time.Minute

// ports records which nodes refuse connections or have restarted. The zero value is ready to use.
type ports struct {
	mu    sync.Mutex // guards nodes and what it points to
	nodes map[string]*port
}

// A port is what is known about the process of a node that was last heard.
type port struct {
	boot        Boot
	refused     bool // the last dial that got an answer was refused
	silent      bool // nothing has arrived since that refusal
	ignoreUntil time.Time
	replacedAt  time.Time // when this process was found to have replaced an earlier process
}

// met reports whether an admitted process replaces the process that was last heard, and records such
// a restart. A quick restart opens the port again before any dial is refused.
func (p *ports) met(node string, boot Boot) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if x := p.nodes[node]; x == nil || boot.Incarnation <= x.boot.Incarnation {
		return false
	}
	p.nodes[node] = &port{boot: boot, replacedAt: time.Now()}
	return true
}

// heard records that a process of the node has sent messages.
func (p *ports) heard(node string, boot Boot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch x := p.nodes[node]; {
	case x == nil:
	case x.boot == boot:
		x.silent = false
		return
	case boot.Incarnation < x.boot.Incarnation: // A late message must not erase the restart.
		return
	}
	if p.nodes == nil {
		p.nodes = map[string]*port{}
	}
	p.nodes[node] = &port{boot: boot}
}

// dialled records the outcome of a dial, and reports whether the node's port has just closed.
func (p *ports) dialled(node string, err error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch x := p.nodes[node]; {
	case x == nil:
	case err == nil && x.refused:
		// The pause applies to this process only. A new process gets a new port.
		x.refused, x.silent, x.ignoreUntil = false, false, time.Now().Add(falseAlarmPause)
	case errors.Is(err, syscall.ECONNREFUSED) && !x.silent:
		x.refused, x.silent = true, !time.Now().Before(x.ignoreUntil)
		return x.silent
	}
	return false
}

// gone reports whether the node's process that was heard at the given time seems to have ended. Either
// the node has restarted, or it refuses connections and has sent nothing since.
func (p *ports) gone(node string, heard time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := p.nodes[node]
	return x != nil && (x.silent || heard.Before(x.replacedAt))
}
