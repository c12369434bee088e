package raftnet

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/transport/memnet"
)

// The end of each snapshot transfer is reported with its target, even if the transfer could not
// start.
func TestSnapshot_Tried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, addrs := memnet.New(memnet.Options{}), new(book)
		var told []string
		a := newHost(t, listen(t, n, "a:1"), addrs, nodeA, clusterX, func(c *Config) {
			c.Tried = func(target string) { told = append(told, target) }
		})
		newHost(t, listen(t, n, "b:1"), addrs, nodeB, clusterX)
		c, err := a.net.GetSnapshotConnection(t.Context(), nodeB+"/3")
		if err != nil {
			t.Fatal(err)
		}
		if len(told) > 0 {
			t.Errorf("got %v before the end", told)
		}
		c.Close()
		if _, err := a.net.GetSnapshotConnection(t.Context(), nodeC+"/3/1"); err == nil {
			t.Error("connected to a node that there is not")
		}
		if want := []string{nodeB + "/3", nodeC + "/3/1"}; !slices.Equal(told, want) {
			t.Errorf("got %v, want %v", told, want)
		}
	})
}
