package transport

import "time"

// WithHeaderTimeout returns a Config whose connections have that long to name their protocol.
func WithHeaderTimeout(d time.Duration) Config { return Config{headerTimeout: d} }
