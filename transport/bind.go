package transport

import (
	"context"
	"net"
	"strconv"
	"time"
)

// bindTries limits the attempts to bind port 0 when the chosen TCP port is in use for UDP.
const bindTries = 32

// keepAlive returns settings that detect the dead peer of an idle connection within half a minute.
// This is a last resort: except for HTTP, the higher protocols have their own heartbeats.
func keepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3}
}

// bind opens TCP and UDP on the same address. For port 0 it picks a port that is free for both.
func bind(addr string) (net.Listener, *net.UDPConn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, nil, err
	}
	num, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return nil, nil, err
	}
	for try := 1; ; try++ {
		l, u, err := bindBoth(host, addr)
		if err == nil || num != 0 || try == bindTries {
			return l, u, err
		}
	}
}

func bindBoth(host, addr string) (net.Listener, *net.UDPConn, error) {
	lc := net.ListenConfig{KeepAliveConfig: keepAlive()}
	l, err := lc.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, nil, err
	}
	_, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		l.Close()
		return nil, nil, err
	}
	p, err := lc.ListenPacket(context.Background(), "udp", net.JoinHostPort(host, port))
	if err != nil {
		l.Close()
		return nil, nil, err
	}
	u := p.(*net.UDPConn) // what ListenPacket returns for "udp"
	// The system may grant a smaller buffer, in which case a burst loses packets sooner.
	_ = u.SetReadBuffer(udpBuffer)
	return l, u, nil
}
