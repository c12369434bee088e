package discovery

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/oarlock/oarlock/node"
)

const (
	maxName     = 128
	maxHost     = 253
	maxWeight   = 10_000
	maxTags     = 64
	maxTagBytes = 4096

	nameChars = "abcdefghijklmnopqrstuvwxyz0123456789.-_"
)

// A Service describes what one process offers, and where.
type Service struct {
	// Name is shared by all instances of the service. It has 1 to 128 lower-case letters, digits,
	// dots, hyphens and underscores, and starts with a letter or a digit.
	Name string `json:"name"`
	// Addr is the host:port that clients connect to. An empty or wildcard host stands for the host
	// of Node.Addr, so a listener's address can be given as it is.
	Addr string `json:"addr"`
	// Tags describe the instance, for example its version. Clients can filter by them. There may be
	// 64 tags with 4 KiB of UTF-8 in all. A key is not empty and contains no "=".
	Tags map[string]string `json:"tags,omitempty"`
	// Weight is the instance's share of the calls, relative to the other instances: 1 to 10,000.
	// Zero means 1.
	Weight int `json:"weight"`
}

// An Instance is a registered Service. Addr identifies it within the service. Its Tags are shared
// between callers and must not be modified.
type Instance struct {
	Service
	// Node and NodeID are the name and the UUID of the node that registered the instance.
	Node   string `json:"node"`
	NodeID string `json:"node_id"`
	// Zone is that node's Config.Zone.
	Zone string `json:"zone,omitempty"`
}

// newInstance describes a valid service that runs beside n.
func newInstance(n *node.Node, s Service) Instance {
	host, port, _ := net.SplitHostPort(s.Addr)
	if ip, _ := netip.ParseAddr(host); host == "" || ip.IsUnspecified() {
		host, _, _ = net.SplitHostPort(n.Addr())
	}
	s.Addr, s.Tags, s.Weight = net.JoinHostPort(host, port), maps.Clone(s.Tags), cmp.Or(s.Weight, 1)
	return Instance{Service: s, Node: n.Name(), NodeID: n.ID(), Zone: zoneOf(n)}
}

// matches reports whether the instance has all of the given tags.
func (i *Instance) matches(tags map[string]string) bool {
	for key, want := range tags {
		if got, ok := i.Tags[key]; !ok || got != want {
			return false
		}
	}
	return true
}

func zoneOf(n *node.Node) string {
	for m := range n.Members() {
		if m.ID == n.ID() {
			return m.Zone
		}
	}
	return ""
}

// validate reports every field that is out of bounds.
func (s Service) validate() error {
	var weight error
	if s.Weight < 0 || s.Weight > maxWeight {
		weight = invalid("Service.Weight", s.Weight, "give 1 to 10000, or zero for 1")
	}
	return errors.Join(
		validateName("Service.Name", s.Name),
		validateAddr("Service.Addr", s.Addr),
		validateTags("Service.Tags", s.Tags),
		weight,
	)
}

func validateNode(n *node.Node) error {
	if n == nil {
		return invalid("n", "nil", "give an open node")
	}
	return nil
}

func validateName(field, name string) error {
	badLength := name == "" || len(name) > maxName
	if badLength || !onlyNameChars(name) || strings.ContainsAny(name[:1], ".-_") {
		return invalid(field, quote(name),
			`give 1 to 128 of a-z, 0-9, ".", "-" and "_", starting with a letter or a digit`)
	}
	return nil
}

func validateAddr(field, addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return invalid(field, quote(addr), "give host:port")
	}
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 {
		return invalid(field, quote(addr), "give a port from 1 to 65535")
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.Zone() == "" {
		return nil
	}
	if len(host) > maxHost || !onlyNameChars(strings.ToLower(host)) {
		return invalid(field, quote(addr), "give a DNS name, or an IP address without a zone")
	}
	return nil
}

func validateTags(field string, tags map[string]string) error {
	size := 0
	for key, value := range tags {
		badKey := key == "" || strings.Contains(key, "=") || !utf8.ValidString(key)
		if badKey || !utf8.ValidString(value) {
			return invalid(field, quote(key)+": "+quote(value),
				`give UTF-8 text, and a key that is not empty and has no "="`)
		}
		size += len(key) + len(value)
	}
	if len(tags) > maxTags || size > maxTagBytes {
		return invalid(field, fmt.Sprintf("(%d tags, %d bytes)", len(tags), size),
			"give at most 64 tags with 4096 bytes in all")
	}
	return nil
}

func onlyNameChars(s string) bool { return strings.Trim(s, nameChars) == "" }

func invalid(field string, value any, remedy string) error {
	return fmt.Errorf("%w: %s = %v: %s", node.ErrInvalid, field, value, remedy)
}

// quote quotes the beginning of a value for an error message.
func quote(s string) string { return fmt.Sprintf("%.80q", s) }
