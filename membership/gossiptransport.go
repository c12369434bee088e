package membership

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/oarlock/oarlock/transport"
)

// Limits of a gossipTransport. A full exchange of maxMembers members takes about 3 MiB.
const (
	maxStreams     = 32 // accepted at one time
	maxStreamBytes = 8 << 20
	acceptPause    = 100 * time.Millisecond
	stopTimeout    = time.Second
)

// unresolved is the placeholder address for memberlist that means "look up the ID".
const unresolved = "[::]:0"

var errNoAddress = errors.New("no address known")
var errTooLong = fmt.Errorf("%w: the stream is too long", errBadGossip)
var errWrongRecipient = errors.New("stream is meant for another cluster")

// recipientLen is the length of the prefix that names the recipient of a packet or stream.
const recipientLen = 16

// targetPrefix prefixes an address that is meant for a specific recipient, in memberlist's name
// field.
const targetPrefix = "lost "

// formatTarget combines a recipient with its last address. A join to the result reaches no other
// node.
func formatTarget(to [recipientLen]byte, addr string) string {
	return targetPrefix + hex.EncodeToString(to[:]) + " " + addr
}

// parseTarget splits an address made by formatTarget. Any other address has the zero recipient.
func parseTarget(name string) (to [recipientLen]byte, addr string) {
	rest, ok := strings.CutPrefix(name, targetPrefix)
	if !ok {
		return to, name
	}
	id, addr, _ := strings.Cut(rest, " ")
	_, _ = hex.Decode(to[:], []byte(id)) // encoded by formatTarget
	return to, addr
}

// A gossipTransport implements memberlist's transport on transport.Transport. An address with port
// 0 is resolved through the ID that accompanies it.
//
// Each packet and stream begins with its recipient: the UUID of a cluster, the UUID of one node, or
// zeros for any node. Other nodes ignore it. A missing node is contacted at its last address for
// days, and by then that address may belong to a node of another cluster, or of no cluster yet.
// Without the recipient, gossip would merge the two clusters.
type gossipTransport struct {
	base       transport.Transport
	slack      func() time.Duration // see Config.Slack
	id         [16]byte
	table      addressBook
	packets    chan *memberlist.Packet
	streams    chan net.Conn
	live       liveCount
	news       chan struct{}   // see notePacket
	ctx        context.Context // ends with stop
	cancel     context.CancelFunc
	wg         sync.WaitGroup
	acceptDone chan struct{} // closed when acceptLoop has returned

	// mu guards the fields below.
	mu       sync.Mutex
	stopped  bool
	open     map[*stream]struct{}
	accepted int
}

var _ memberlist.NodeAwareTransport = (*gossipTransport)(nil)

// An addressBook is the part of the table that a gossipTransport uses.
type addressBook interface {
	addr(id string) (string, bool)
	recipient(id string) [recipientLen]byte
	clusterID() [recipientLen]byte
	clusterName() clusterName
	validateExchange(records [][]byte) error
	onRefused(addr string, err error)
}

// newGossipTransport starts to read from t. The caller must call stop, which leaves t open.
func newGossipTransport(t transport.Transport, id string, table addressBook, slack func() time.Duration) *gossipTransport {
	gt := &gossipTransport{
		base:       t,
		table:      table,
		slack:      slack,
		packets:    make(chan *memberlist.Packet),
		streams:    make(chan net.Conn),
		news:       make(chan struct{}, 1),
		acceptDone: make(chan struct{}),
		open:       make(map[*stream]struct{}),
	}
	gt.id, _ = parseUUID(id) // validated by Open
	gt.ctx, gt.cancel = context.WithCancel(context.Background())
	// Stops with stop, which waits for it, or when t is closed.
	gt.wg.Go(gt.packetLoop)
	// Stops with stop, which waits for it, or when t is closed.
	go gt.acceptLoop()
	return gt
}

// FinalAdvertiseAddr returns a private-range address that is derived from the node's ID.
func (gt *gossipTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	ip := net.IP(append([]byte{0xfd}, gt.id[1:]...))
	return ip, 0, nil
}

// packetLoop passes incoming packets to memberlist.
func (gt *gossipTransport) packetLoop() {
	for {
		select {
		case p, ok := <-gt.base.Packets():
			if !ok {
				return
			}
			if len(p.Data) < recipientLen || !gt.isRecipient([recipientLen]byte(p.Data)) {
				continue
			}
			b := p.Data[recipientLen:]
			if err := validatePacket(b); err != nil {
				gt.table.onRefused(p.From, err)
				continue
			}
			gt.notePacket(b)
			select {
			case gt.packets <- &memberlist.Packet{Buf: b, From: gossipAddr(p.From), Timestamp: p.At}:
			case <-gt.ctx.Done():
				return
			}
		case <-gt.ctx.Done():
			return
		}
	}
}

// isRecipient reports whether a message with that recipient is for this node.
func (gt *gossipTransport) isRecipient(to [recipientLen]byte) bool {
	return to == [recipientLen]byte{} || to == gt.id || to == gt.table.clusterID()
}

// acceptLoop passes incoming streams to memberlist, a bounded number at a time.
func (gt *gossipTransport) acceptLoop() {
	defer close(gt.acceptDone)
	for {
		c, err := transport.AcceptContext(gt.ctx, gt.base, transport.Gossip)
		if errors.Is(err, net.ErrClosed) || err != nil && gt.ctx.Err() != nil {
			return
		}
		if err != nil {
			gt.pause()
			continue
		}
		s, err := gt.track(c, true)
		if err != nil {
			continue
		}
		select {
		case gt.streams <- s:
		case <-gt.ctx.Done():
			_ = s.Close()
		}
	}
}

func (gt *gossipTransport) pause() {
	t := time.NewTimer(acceptPause)
	defer t.Stop()
	select {
	case <-t.C:
	case <-gt.ctx.Done():
	}
}

// PacketCh delivers the packets that arrive.
func (gt *gossipTransport) PacketCh() <-chan *memberlist.Packet { return gt.packets }

// StreamCh delivers the connections that were accepted.
func (gt *gossipTransport) StreamCh() <-chan net.Conn { return gt.streams }

// WriteTo sends a packet; see WriteToAddress.
func (gt *gossipTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	return gt.WriteToAddress(b, memberlist.Address{Addr: addr})
}

// WriteToAddress sends a packet and never returns an error. memberlist does not suspect a member
// after a local error, so a member behind a broken route would look alive forever.
func (gt *gossipTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	gt.notePacket(b)
	if addr, err := gt.resolve(a); err == nil && gt.ctx.Err() == nil {
		to := gt.table.recipient(a.Name)
		_ = gt.base.WriteTo(slices.Concat(to[:], b), addr)
	}
	return time.Now(), nil
}

// DialTimeout opens a stream; see DialAddressTimeout.
func (gt *gossipTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return gt.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout opens a stream to a member, or to the address that a join passes in place of
// an id.
func (gt *gossipTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	to := gt.table.recipient(a.Name)
	addr, err := gt.resolve(a)
	if err != nil {
		to, addr = parseTarget(a.Name)
		if checkAddr(addr) != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(gt.ctx, timeout+gt.tuning().grace)
	defer cancel()
	c, err := gt.base.Dial(ctx, transport.Gossip, addr)
	if err != nil {
		return nil, err
	}
	s, err := gt.track(c, false)
	if err != nil {
		return nil, err
	}
	s.recipient = to[:]
	return s, nil
}

// pull fetches the members that the node at addr knows, without introducing this node. Like a
// join, it takes at most twice streamTimeout.
func (gt *gossipTransport) pull(ctx context.Context, addr string) (streamMessage, error) {
	dialing, cancel := context.WithTimeout(ctx, streamTimeout)
	defer cancel()
	c, err := gt.base.Dial(dialing, transport.Gossip, addr)
	if err != nil {
		return streamMessage{}, err
	}
	defer c.Close()
	ctx, cancel = context.WithTimeout(ctx, streamTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	to := gt.table.clusterID()
	s := &stream{Conn: c, transport: gt, recipient: to[:]}
	if _, err := s.Write([]byte(emptyExchange)); err != nil {
		return streamMessage{}, err
	}
	m, err := s.receive()
	if err == nil && len(m.records) == 0 {
		err = errors.New("the peer sent no members")
	}
	return m, cmp.Or(ctx.Err(), err)
}

// pingPrefix and a UUID form a ping that only that member answers.
const pingPrefix = "\x00\x81\xa4Node\xda\x00\x24" // msgPing, {"Node": a string of 36 bytes}

// ping returns nil if member id answers over a stream, within the timeout plus the grace of streams.
func (gt *gossipTransport) ping(id string, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	c, err := gt.DialAddressTimeout(memberlist.Address{Name: id, Addr: unresolved}, timeout)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(deadline); err != nil {
		return err
	}
	if _, err := io.WriteString(c, pingPrefix+id); err != nil {
		return err
	}
	var kind [1]byte
	if _, err := io.ReadFull(c, kind[:]); err != nil {
		return err
	}
	if kind[0] != msgAck { // A node of another cluster has the address now.
		return errWrongRecipient
	}
	return nil
}

func (gt *gossipTransport) resolve(a memberlist.Address) (string, error) {
	if _, port, err := net.SplitHostPort(a.Addr); err == nil && port != "0" {
		return a.Addr, nil
	}
	if addr, ok := gt.table.addr(a.Name); ok {
		return addr, nil
	}
	return "", fmt.Errorf("%w of %.64q", errNoAddress, a.Name)
}

// track registers c as an open stream. It closes c instead after stop, or if too many streams have
// been accepted.
func (gt *gossipTransport) track(c net.Conn, accepted bool) (*stream, error) {
	gt.mu.Lock()
	defer gt.mu.Unlock()
	if gt.stopped || accepted && gt.accepted >= maxStreams {
		_ = c.Close()
		return nil, net.ErrClosed
	}
	s := &stream{Conn: c, transport: gt, accepted: accepted}
	gt.open[s] = struct{}{}
	if accepted {
		gt.accepted++
	}
	return s, nil
}

func (gt *gossipTransport) untrack(s *stream) {
	gt.mu.Lock()
	defer gt.mu.Unlock()
	if _, ok := gt.open[s]; ok && s.accepted {
		gt.accepted--
	}
	delete(gt.open, s)
}

// Shutdown is memberlist's name for stop.
func (gt *gossipTransport) Shutdown() error {
	gt.stop()
	return nil
}

// stop closes all streams and waits for its goroutines. It leaves the base transport open. If the
// transport cannot cancel an Accept, the accepting goroutine runs until the transport is closed.
func (gt *gossipTransport) stop() {
	gt.mu.Lock()
	wasStopped := gt.stopped
	gt.stopped = true
	open := gt.open
	gt.open = make(map[*stream]struct{})
	gt.mu.Unlock()
	if wasStopped {
		return
	}
	gt.cancel()
	for s := range open {
		_ = s.Conn.Close()
	}
	gt.wg.Wait()
	t := time.NewTimer(stopTimeout)
	defer t.Stop()
	select {
	case <-gt.acceptDone:
	case <-t.C:
	}
}

// A gossipAddr is host:port.
type gossipAddr string

// Network names the transport for logs.
func (gossipAddr) Network() string { return "oarlock" }

// String is host:port.
func (a gossipAddr) String() string { return string(a) }
