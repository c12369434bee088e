package stress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A gate is a proxy in front of a node's TCP and UDP ports that can drop all traffic from one
// process. It partitions processes on loopback without privileges.
type gate struct {
	tcp  net.Listener
	udp  net.PacketConn
	to   string
	stop context.CancelFunc
	wg   sync.WaitGroup

	blocked atomic.Pointer[blocked] // nil if all traffic passes
}

// blocked is a process, and the ports that it had when the block began.
type blocked struct {
	pid      int
	tcp, udp map[int]bool
}

func openGate(addr, to string) (*gate, error) {
	target, err := net.ResolveUDPAddr("udp", to)
	if err != nil {
		return nil, err
	}
	g := &gate{to: to}
	g.tcp, err = net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	g.udp, err = net.ListenPacket("udp", addr)
	if err != nil {
		return nil, errors.Join(err, g.tcp.Close())
	}
	ctx, stop := context.WithCancel(context.Background())
	g.stop = stop
	g.wg.Go(func() { g.forwardPackets(target) }) // stops at close
	g.wg.Go(func() {                             // stops at close
		for {
			c, err := g.tcp.Accept()
			if err != nil {
				return
			}
			g.wg.Go(func() { g.forward(ctx, c) }) // stops with the connection, or at close
		}
	})
	return g, nil
}

func (g *gate) close() {
	g.stop()
	g.tcp.Close()
	g.udp.Close()
	g.wg.Wait()
}

// block drops the traffic of a process from now on. Zero lets all traffic pass.
func (g *gate) block(pid int) error {
	if pid == 0 {
		g.blocked.Store(nil)
		return nil
	}
	tcp, tcpErr := portsOf(pid, "tcp")
	udp, udpErr := portsOf(pid, "udp")
	g.blocked.Store(&blocked{pid, tcp, udp})
	return errors.Join(tcpErr, udpErr)
}

func (g *gate) forwardPackets(to net.Addr) {
	buf := make([]byte, 64<<10)
	for {
		n, from, err := g.udp.ReadFrom(buf)
		if err != nil {
			return
		}
		if b := g.blocked.Load(); b == nil || !b.udp[from.(*net.UDPAddr).Port] {
			_, _ = g.udp.WriteTo(buf[:n], to) // Packets may be lost.
		}
	}
}

// forward copies a connection in both directions, except while its process is blocked.
func (g *gate) forward(ctx context.Context, in net.Conn) {
	defer in.Close()
	out, err := net.Dial("tcp", g.to)
	if err != nil {
		return
	}
	defer out.Close()
	port := in.RemoteAddr().(*net.TCPAddr).Port
	var during *blocked // the block during which the blocked process connected
	if b := g.blocked.Load(); b != nil {
		if ports, _ := portsOf(b.pid, "tcp"); ports[port] {
			during = b
		}
	}
	hold := func() {
		for b := g.blocked.Load(); b != nil && (b == during || b.tcp[port]) && sleep(ctx, 50*time.Millisecond); {
			b = g.blocked.Load()
		}
	}
	ended, end := context.WithCancel(ctx)
	defer end()
	for _, pair := range [][2]net.Conn{{in, out}, {out, in}} {
		g.wg.Go(func() { // stops when forward closes the connections
			defer end()
			_, _ = io.Copy(heldWriter{pair[0], hold}, pair[1]) // Any end closes both sides.
		})
	}
	<-ended.Done()
}

// A heldWriter calls hold before each write.
type heldWriter struct {
	w    io.Writer
	hold func()
}

func (h heldWriter) Write(b []byte) (int, error) {
	h.hold()
	return h.w.Write(b)
}

// portsOf returns the local ports of a process's IPv4 sockets of one protocol; see proc_net(5).
func portsOf(pid int, protocol string) (map[int]bool, error) {
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
	fds, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	open := map[string]bool{}
	for _, fd := range fds {
		link, _ := os.Readlink(dir + fd.Name()) // The file may have been closed.
		open[link] = true
	}
	table, err := os.ReadFile("/proc/net/" + protocol)
	ports := map[int]bool{}
	const localAddress, inode = 1, 9 // columns of the table
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > inode && open["socket:["+f[inode]+"]"] {
			_, hex, _ := strings.Cut(f[localAddress], ":")
			if port, err := strconv.ParseUint(hex, 16, 16); err == nil {
				ports[int(port)] = true
			}
		}
	}
	return ports, err
}
