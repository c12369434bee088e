package membership

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/oarlock/oarlock/transport"
)

// Bounds of the wire. A full exchange of maxMembers members takes about 3 MiB.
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
var errNotMeant = errors.New("stream is meant for another cluster")

// addressee is the length of the prefix that names the recipient of a packet or stream.
const addressee = 16

// lost prefixes an address that is meant for a specific recipient, in memberlist's name field.
const lost = "lost "

// lostAt combines a recipient with its last address. A join to the result reaches no other node.
func lostAt(to [addressee]byte, addr string) string {
	return lost + hex.EncodeToString(to[:]) + " " + addr
}

// foundAt splits an address made by lostAt. Any other address has the zero recipient.
func foundAt(name string) (to [addressee]byte, addr string) {
	rest, ok := strings.CutPrefix(name, lost)
	if !ok {
		return to, name
	}
	id, addr, _ := strings.Cut(rest, " ")
	_, _ = hex.Decode(to[:], []byte(id)) // encoded by lostAt
	return to, addr
}

// A wire implements memberlist's transport on transport.Transport. An address with port 0 is
// resolved through the ID that accompanies it.
//
// Each packet and stream begins with its recipient: the UUID of a cluster, the UUID of one node, or
// zeros for any node. Other nodes ignore it. A missing node is sought at its last address for days,
// and by then that address may belong to a node of another cluster, or of no cluster yet. Without
// the recipient, gossip would merge the two clusters.
type wire struct {
	t       transport.Transport
	id      [16]byte
	table   addressBook
	keys    keyring
	packets chan *memberlist.Packet
	streams chan net.Conn
	ctx     context.Context // ends with stop
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	ended   chan struct{} // closed when the goroutine that accepts has ended

	// mu guards the below.
	mu       sync.Mutex
	stopped  bool
	open     map[*stream]struct{}
	accepted int
}

var _ memberlist.NodeAwareTransport = (*wire)(nil)

// An addressBook is what a wire knows of members.
type addressBook interface {
	addr(id string) (string, bool)
	addressee(id string) [addressee]byte // see table
	home() [addressee]byte               // the cluster of this node, zeros if it has none
	clusterName() clusterName
	vetExchange(records [][]byte) error
	refused(addr string, err error)
}

// newWire starts to read from t. Stop ends it; t stays open.
func newWire(t transport.Transport, id string, table addressBook, keys keyring) *wire {
	w := &wire{
		t:       t,
		table:   table,
		keys:    keys,
		packets: make(chan *memberlist.Packet),
		streams: make(chan net.Conn),
		ended:   make(chan struct{}),
		open:    make(map[*stream]struct{}),
	}
	w.id, _ = parseUUID(id) // checked
	w.ctx, w.cancel = context.WithCancel(context.Background())
	// Stops when the wire or the transport is closed; stop waits for it.
	w.wg.Go(w.pump)
	// Stops when the wire or the transport is closed; stop waits for it.
	go w.accept()
	return w
}

// FinalAdvertiseAddr returns a private-range address that is derived from the node's ID.
func (w *wire) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	ip := net.IP(append([]byte{0xfd}, w.id[1:]...))
	return ip, 0, nil
}

// pump passes incoming packets to memberlist.
func (w *wire) pump() {
	for {
		select {
		case p, ok := <-w.t.Packets():
			if !ok {
				return
			}
			if len(p.Data) < addressee || !w.meant([addressee]byte(p.Data)) {
				continue
			}
			b, err := w.keys.openPacket(p.Data[addressee:])
			if err == nil {
				err = screenPacket(b)
			}
			if err != nil {
				w.table.refused(p.From, err)
				continue
			}
			select {
			case w.packets <- &memberlist.Packet{Buf: b, From: wireAddr(p.From), Timestamp: p.At}:
			case <-w.ctx.Done():
				return
			}
		case <-w.ctx.Done():
			return
		}
	}
}

// meant reports whether a message with that recipient is for this node.
func (w *wire) meant(to [addressee]byte) bool {
	return to == [addressee]byte{} || to == w.id || to == w.table.home()
}

// accept passes incoming streams to memberlist, a bounded number at a time.
func (w *wire) accept() {
	defer close(w.ended)
	for {
		c, err := transport.AcceptContext(w.ctx, w.t, transport.Gossip)
		if errors.Is(err, net.ErrClosed) || err != nil && w.ctx.Err() != nil {
			return
		}
		if err != nil {
			w.pause()
			continue
		}
		s, err := w.track(c, true)
		if err != nil {
			continue
		}
		select {
		case w.streams <- s:
		case <-w.ctx.Done():
			_ = s.Close()
		}
	}
}

func (w *wire) pause() {
	t := time.NewTimer(acceptPause)
	defer t.Stop()
	select {
	case <-t.C:
	case <-w.ctx.Done():
	}
}

// PacketCh delivers the packets that arrive.
func (w *wire) PacketCh() <-chan *memberlist.Packet { return w.packets }

// StreamCh delivers the connections that were accepted.
func (w *wire) StreamCh() <-chan net.Conn { return w.streams }

// WriteTo sends a packet; see WriteToAddress.
func (w *wire) WriteTo(b []byte, addr string) (time.Time, error) {
	return w.WriteToAddress(b, memberlist.Address{Addr: addr})
}

// WriteToAddress sends a packet and never returns an error. memberlist does not suspect a member
// after a local error, so a member behind a broken route would look alive forever.
func (w *wire) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if addr, err := w.address(a); err == nil && w.ctx.Err() == nil {
		to := w.table.addressee(a.Name)
		_ = w.t.WriteTo(w.keys.sealPacket(to[:], b), addr)
	}
	return time.Now(), nil
}

// DialTimeout opens a stream; see DialAddressTimeout.
func (w *wire) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return w.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout opens a stream to a member, or to the address that a join passes in place of
// an id.
func (w *wire) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	to := w.table.addressee(a.Name)
	addr, err := w.address(a)
	if err != nil {
		if to, addr = foundAt(a.Name); checkAddr(addr) != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(w.ctx, timeout)
	defer cancel()
	c, err := w.t.Dial(ctx, transport.Gossip, addr)
	if err != nil {
		return nil, err
	}
	s, err := w.track(c, false)
	if err != nil {
		return nil, err
	}
	s.head = to[:]
	return s, nil
}

func (w *wire) address(a memberlist.Address) (string, error) {
	if _, port, err := net.SplitHostPort(a.Addr); err == nil && port != "0" {
		return a.Addr, nil
	}
	if addr, ok := w.table.addr(a.Name); ok {
		return addr, nil
	}
	return "", fmt.Errorf("%w of %.64q", errNoAddress, a.Name)
}

// track takes c into the open streams, or closes it if there are too many or the wire was stopped.
func (w *wire) track(c net.Conn, accepted bool) (*stream, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped || accepted && w.accepted >= maxStreams {
		_ = c.Close()
		return nil, net.ErrClosed
	}
	s := &stream{Conn: c, wire: w, accepted: accepted}
	w.open[s] = struct{}{}
	if accepted {
		w.accepted++
	}
	return s, nil
}

func (w *wire) untrack(s *stream) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, ok := w.open[s]; ok && s.accepted {
		w.accepted--
	}
	delete(w.open, s)
}

// Shutdown is memberlist's name for stop.
func (w *wire) Shutdown() error {
	w.stop()
	return nil
}

// stop closes the wire's streams and waits for its goroutines. It leaves the transport open. If the
// transport cannot cancel an Accept, the accepting goroutine runs until the transport is closed.
func (w *wire) stop() {
	w.mu.Lock()
	again := w.stopped
	w.stopped = true
	open := w.open
	w.open = make(map[*stream]struct{})
	w.mu.Unlock()
	if again {
		return
	}
	w.cancel()
	for s := range open {
		_ = s.Conn.Close()
	}
	w.wg.Wait()
	t := time.NewTimer(stopTimeout)
	defer t.Stop()
	select {
	case <-w.ended:
	case <-t.C:
	}
}

// A wireAddr is host:port.
type wireAddr string

// Network names the transport for logs.
func (wireAddr) Network() string { return "oarlock" }

// String is host:port.
func (a wireAddr) String() string { return string(a) }
