package nodetest

import (
	"net"
	"testing"
)

// Both ends of a connection report their addresses in the form that handlers and proxies expect.
func TestWeb_Addresses(t *testing.T) {
	var w Web
	l := w.Listen("app-0:80")
	accepted := make(chan net.Conn)
	go func() { // stops after accepting one connection
		c, err := l.Accept()
		if err != nil {
			t.Error(err)
		}
		accepted <- c
	}()
	here, err := w.DialContext(t.Context(), "tcp", "app-0:80")
	if err != nil {
		t.Fatal(err)
	}
	there := <-accepted
	if here.RemoteAddr().String() != "app-0:80" || there.LocalAddr().String() != "app-0:80" {
		t.Errorf("the server is at %s and %s, want app-0:80", here.RemoteAddr(), there.LocalAddr())
	}
	if host, _, err := net.SplitHostPort(there.RemoteAddr().String()); err != nil || net.ParseIP(host) == nil || here.LocalAddr().String() != there.RemoteAddr().String() {
		t.Errorf("the client is at %s and %s, want an IP address and a port, %v", here.LocalAddr(), there.RemoteAddr(), err)
	}
	_ = here.Close()
	_ = there.Close()
	_ = l.Close()
}
