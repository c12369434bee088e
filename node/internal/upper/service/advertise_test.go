package service

import (
	"net"
	"strings"
	"testing"
)

func TestPickAddress(t *testing.T) {
	for _, c := range []struct {
		sources   string
		complete  bool
		own, want string
	}{
		{"127.0.0.1 10.0.0.1", true, "172.17.0.1 10.0.0.1", "10.0.0.1"},
		{"127.0.0.1", true, "10.0.0.1", "127.0.0.1"},
		{"127.0.0.1", false, "127.0.0.1 10.0.0.1 fd00::1", "10.0.0.1"},
		{"", false, "172.17.0.1 10.0.0.1", "<nil>"},
	} {
		var sources []net.IP
		var own []net.Addr
		for ip := range strings.FieldsSeq(c.sources) {
			sources = append(sources, net.ParseIP(ip))
		}
		for ip := range strings.FieldsSeq(c.own) {
			own = append(own, &net.IPNet{IP: net.ParseIP(ip)})
		}
		if got := pickAddress(sources, c.complete, own); got.String() != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
