package peer

import (
	"maps"
	"sync"
	"time"
)

// ReplyRetention is how long a peer's last reply is remembered.
const ReplyRetention = time.Minute

// replies has each peer's last reply to each method over the connection of renewals. An idle node keeps
// only that connection busy. A reply proves nothing about the other connections.
type replies struct {
	mu   sync.Mutex // guards last
	last map[replyKey]lastReply
}

type replyKey struct {
	node   string
	method uint16
}

type lastReply struct {
	at            time.Time
	unknownMethod bool
}

// record notes the outcome of a call. A release that rejects the method has replied too.
func (r *replies) record(node string, method uint16, err error) {
	if err != nil && !UnknownMethod(err) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	key := replyKey{node, method}
	if _, ok := r.last[key]; !ok {
		maps.DeleteFunc(r.last, func(_ replyKey, x lastReply) bool { return time.Since(x.at) > ReplyRetention })
	}
	r.last[key] = lastReply{time.Now(), err != nil}
}

func (r *replies) get(node string, method uint16) lastReply {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last[replyKey{node, method}]
}

// Replied reports whether a node has replied to a method within d, over the connection of renewals.
func (c *Client) Replied(node string, method uint16, d time.Duration) bool {
	return time.Since(c.replies.get(node, method).at) < d
}

// Lacks reports whether a node has rejected a method as unknown within ReplyRetention, over the
// connection of renewals. After that time, the node may have been upgraded.
func (c *Client) Lacks(node string, method uint16) bool {
	x := c.replies.get(node, method)
	return x.unknownMethod && time.Since(x.at) < ReplyRetention
}
