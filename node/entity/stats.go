package entity

import (
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
)

// Stats describes the work that one node does for a kind.
type Stats struct {
	Active int               `json:"active"` // entities in memory
	Memory int64             `json:"memory"` // the bytes that count toward Options.MaxMemory
	Calls  map[string]Counts `json:"calls"`  // by operation
	Alarms Counts            `json:"alarms"`
	// Messages counts the attempts to deliver what the kind has sent, and Backlog the messages that wait.
	Messages Counts `json:"messages"`
	Backlog  int    `json:"backlog"`
}

// Counts has the numbers of attempts that a node has served since it opened the kind.
type Counts struct {
	OK      uint64 `json:"ok"`
	Failed  uint64 `json:"failed"`  // the handler returned an error or panicked
	Refused uint64 `json:"refused"` // a call ended without an answer, as with bad state or a full disk
	Retried uint64 `json:"retried"` // the attempt was interrupted or could not commit
}

// StatsOf returns this node's statistics for a kind, without using the network. It returns
// node.ErrNotFound if this node does not serve the kind.
func StatsOf(ctx context.Context, n *node.Node, kind string) (stats Stats, err error) {
	var answer []byte
	err = checkKind(n, kind)
	if err == nil {
		answer, err = n.Ask(ctx, n.ID(), topic(kind), nil)
	}
	if err != nil {
		return stats, fmt.Errorf("statistics of entities %.128q: %w", kind, err)
	}
	err = json.Unmarshal(answer, &stats)
	return stats, err
}

// answerQuestion returns the statistics. A question that is not empty is the key of an entity whose
// messages should be retried now.
func (s *server) answerQuestion(_ context.Context, _ string, question []byte) ([]byte, error) {
	if len(question) > 0 {
		for _, t := range s.ownerships.Range {
			t.(*ownership).outbox.retryNow(string(question))
		}
	}
	stats := Stats{Calls: map[string]Counts{}, Alarms: s.alarms.load(), Messages: s.messages.load(), Backlog: int(s.dispatcher.backlog.Load())}
	stats.Active, stats.Memory = s.cache.usage()
	for name, op := range s.operations.Range {
		stats.Calls[name.(string)] = op.(*operation).load()
	}
	return json.Marshal(stats)
}

type counters struct{ ok, failed, refused, retried atomic.Uint64 }

func (c *counters) count(status pb.Reply_Status) {
	switch status {
	case pb.Reply_OK:
		c.ok.Add(1)
	case pb.Reply_FAILED:
		c.failed.Add(1)
	case pb.Reply_REFUSED:
		c.refused.Add(1)
	default:
		c.retried.Add(1)
	}
}

func (c *counters) load() Counts {
	return Counts{OK: c.ok.Load(), Failed: c.failed.Load(), Refused: c.refused.Load(), Retried: c.retried.Load()}
}
