package mux

// A Reason says why the peer has canceled or ended a stream.
type Reason byte

// The reasons for Cancel are part of the protocol. The number 2 was in use up to release 0.10.0.
const (
	Unspecified Reason = 0 // the peer has sent a reason that this release does not know
	InputEnded  Reason = 1 // the client has closed its side of the connection
	Withdrawn   Reason = 3 // the peer's program has canceled the request, or an HTTP/2 client has
)

// These reasons are never sent.
const (
	Broken   = Withdrawn + 1 + iota // the peer has reset the stream, or the connection has ended
	Finished                        // the last message has arrived while the reader is busy with earlier ones
)

func decodeReason(meta []byte) Reason {
	if len(meta) == 0 || Reason(meta[0]) > Withdrawn {
		return Unspecified
	}
	return Reason(meta[0])
}

// Cancel makes the peer call the function of Notify.
func (s *Stream) Cancel(reason Reason) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if s.err == nil {
		s.conn.queueLocked(kindCancel, s.id, Message{Meta: []byte{byte(reason)}})
	}
}

// Notify calls f in a goroutine once for each reason that occurs or has occurred. These calls overtake
// the unread messages. f replaces an earlier function, and must not block.
func (s *Stream) Notify(f func(Reason)) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.notify = f
	for reason := range Finished + 1 {
		if s.occurred[reason] {
			go f(reason) // Stops at once.
		}
	}
}

func (s *Stream) notifyLocked(reason Reason) {
	if s.notify != nil && !s.occurred[reason] {
		go s.notify(reason) // Stops at once. It may take locks under which this package is called.
	}
	s.occurred[reason] = true
}
