package procs

import (
	"bytes"
	"io"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	maxPacket     = 1 << 16
	maxRelayQueue = 1 << 14 // packets in each direction; the device drops further ones
)

// A relay copies packets between two devices, with delay and loss. It needs no netem, which many
// kernels lack. Each Read and Write of a device carries one packet.
type relay struct {
	a, b    io.ReadWriteCloser
	delay   time.Duration
	loss    float64
	running sync.WaitGroup
}

type packet struct {
	data []byte
	due  time.Time
}

func (r *relay) start() {
	r.forward(r.a, r.b)
	r.forward(r.b, r.a)
}

func (r *relay) forward(from io.Reader, to io.Writer) {
	queue := make(chan packet, maxRelayQueue)
	r.running.Go(func() { // stops when the device is closed
		defer close(queue)
		for buffer := make([]byte, maxPacket); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			if rand.Float64() >= r.loss {
				queue <- packet{bytes.Clone(buffer[:n]), time.Now().Add(r.delay)}
			}
		}
	})
	r.running.Go(func() { // stops when the queue is closed and empty
		for p := range queue {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data) // An error is one more lost packet.
		}
	})
}

// close closes the devices. The packets in flight are lost.
func (r *relay) close() {
	r.a.Close()
	r.b.Close()
	r.running.Wait()
}
