package transport

// Stats are a transport's counters since it was opened. They never decrease.
type Stats struct {
	Refused        uint64 // connections closed before Accept: bad or late header, unwanted protocol
	AcceptErrors   uint64 // listener errors, such as no free file descriptor; none is fatal
	DroppedPackets uint64 // datagrams that arrived while the reader of Packets was too far behind

	// Package secure counts these.
	FailedHandshakes uint64 // dialled or accepted connections on which authentication failed
	RefusedPackets   uint64 // datagrams that were unsealed, altered, replayed, or of an unknown session
}
