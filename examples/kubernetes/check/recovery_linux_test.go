//go:build integration

package check

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"
	"time"
)

// recoverShard kills two pods of one shard together with their volumes. Their replacements become ready
// while the shard is stopped, and one command then recovers it.
func (s *service) recoverShard(t *testing.T) {
	s.scaleUp(t, 5)
	s.oarlock(t, "wait")
	s.load.verify(t)
	victims := s.followers(t, 1)
	for _, p := range s.pods(t) {
		if slices.Contains(victims, p.Name) {
			s.k.worker(p).powerOff()
		}
	}
	for _, name := range victims {
		s.kubectl(t, "wait --for=jsonpath={.status.phase}=Failed pod/%s --timeout=1m", name)
	}
	s.awaitPods(t, 5)
	began := time.Now()
	if out := s.oarlock(t, "recover", "--yes"); !bytes.Contains(out, []byte("Recovered")) {
		t.Fatalf("got %q, want a recovery", out)
	}
	s.load.verify(t)
	t.Logf("all tenants were served %v after the command began", time.Since(began))
	s.oarlock(t, "jobs", "resume", "--yes")
	s.oarlock(t, "wait")
}

// followers returns the names of two pods that have a replica of the shard.
func (s *service) followers(t *testing.T, shard int) []string {
	var shards []struct{ Replicas []struct{ Node string } }
	must(t, json.Unmarshal(s.oarlock(t, "shards", "--json"), &shards))
	replicas := shards[shard].Replicas
	return []string{replicas[1].Node, replicas[2].Node}
}
