package transport

import "net"

// TLS is the protocol of connections that begin with a TLS handshake instead of a header. Package
// secure uses it, and names the real protocol inside the encrypted stream. It is not among Protos.
const TLS Proto = 0x16 // the first byte of a TLS handshake

// A TLSCarrier is a Transport that package secure can run on. TCP and memnet's Endpoint are.
type TLSCarrier interface {
	Transport
	ContextAccepter
	// CarryTLS makes the transport hand incoming TLS connections to Accept(TLS), with the handshake
	// unread. Until then the transport closes them.
	CarryTLS()
}

var _ TLSCarrier = (*TCP)(nil)

// CarryTLS implements TLSCarrier.
func (t *TCP) CarryTLS() { t.carriesTLS.Store(true) }

// A replayConn returns head, the bytes that were read to detect the protocol, before the rest of
// the stream. Its reader therefore sees the stream from the first byte.
type replayConn struct {
	net.Conn
	head []byte
}

func (r *replayConn) Read(b []byte) (int, error) {
	if len(r.head) == 0 {
		return r.Conn.Read(b)
	}
	n := copy(b, r.head)
	r.head = r.head[n:]
	return n, nil
}
