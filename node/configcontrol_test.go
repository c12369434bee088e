package node_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
)

// No error prints what follows a control character in a setting, which may be the rest of an environment file.
func TestOpen_ControlCharacters(t *testing.T) {
	for _, rest := range []string{"\rSECRET=hush", "\x1ehush:1"} {
		for name, change := range map[string]func(*node.Config){
			"Name":        func(c *node.Config) { c.Name += rest },
			"Zone":        func(c *node.Config) { c.Zone = rest },
			"Release":     func(c *node.Config) { c.Release = rest },
			"ClusterName": func(c *node.Config) { c.ClusterName = rest },
			"Dir":         func(c *node.Config) { c.Dir += rest },
			"Bind":        func(c *node.Config) { c.Bind += rest },
			"Advertise":   func(c *node.Config) { c.Advertise = "a" + rest },
			"Join":        func(c *node.Config) { c.Join = []string{"127.0.0.1:1" + rest} },
			"tag's key":   func(c *node.Config) { c.Tags = map[string]string{"a" + rest: strings.Repeat("hush", 500)} },
			"tag's value": func(c *node.Config) { c.Tags = map[string]string{"a": rest} },
			"TLS": func(c *node.Config) {
				c.TLS = &node.TLSConfig{CertFile: rest, KeyFile: "k", CAFile: "c", ServerName: "*"}
			},
		} {
			c := node.Config{Name: "sole", Dir: t.TempDir(), Bind: "127.0.0.1:0"}
			change(&c)
			n, err := node.Open(t.Context(), c)
			if err == nil {
				n.Close()
			}
			if !errors.Is(err, node.ErrInvalid) || strings.Contains(err.Error(), "hush") {
				t.Errorf("%s with %q: got %v, want ErrInvalid without the rest", name, rest, err)
			}
		}
	}
}
