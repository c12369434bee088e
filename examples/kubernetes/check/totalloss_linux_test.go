//go:build integration

package check

import (
	"encoding/json"
	"slices"
	"strconv"
	"testing"
	"time"
)

// deleteAllPods deletes all pods together, and their replacements start only after a slow pull of the image.
// The new pods must find the terminating pods, which must wait and hand over all data.
func (s *service) deleteAllPods(t *testing.T) {
	s.load.verify(t)
	s.k.pullTime.Store(int64(20 * time.Second))
	s.kubectl(t, "delete pod -l app=app")
	s.awaitPods(t, 3)
	s.oarlock(t, "wait")
	s.load.awaitService(t)
	s.load.verify(t)
}

// startOver kills all pods together with their data, and follows the runbook. The replacements must not
// create a cluster by themselves, and a fenced database must accept the next cluster's tokens.
func (s *service) startOver(t *testing.T) {
	highest := slices.Max(s.tokens(t))
	lost := s.pods(t)
	for _, p := range lost {
		s.k.worker(p).powerOff()
	}
	for _, p := range lost {
		s.kubectl(t, "wait --for=jsonpath={.status.phase}=Failed pod/%s --timeout=1m", p.Name)
	}
	sleep(t.Context(), 20*time.Second) // A bootstrap would have finished by then.
	if pods := s.pods(t); len(pods) != 3 || slices.ContainsFunc(pods, isReady) {
		t.Fatalf("got %d replacements, want 3 of which none is ready", len(pods))
	}

	s.kubectl(t, "scale deployment/app --replicas=0")
	s.kubectl(t, "delete pod -l app=app") // also the failed pods, which no controller removes
	s.kubectl(t, "create configmap app-bootstrap --from-literal=nodes=3")
	s.scale(t, 3)
	s.oarlock(t, "wait")
	s.kubectl(t, "delete configmap app-bootstrap")
	s.load = newLoad(t, s.k)
	if lowest := slices.Min(s.tokens(t)); lowest <= highest {
		t.Errorf("got the token %d, want more than the lost cluster's %d", lowest, highest)
	}
}

// tokens returns the fencing tokens of the running tenants.
func (s *service) tokens(t *testing.T) (tokens []uint64) {
	s.load.verify(t)
	var tasks []struct {
		State string
		Token json.Number
	}
	must(t, json.Unmarshal(s.oarlock(t, "tasks", "list", "tenants", "--json"), &tasks))
	for _, task := range tasks {
		if task.State == "running" {
			token, err := strconv.ParseUint(task.Token.String(), 10, 64)
			must(t, err)
			tokens = append(tokens, token)
		}
	}
	if len(tokens) == 0 {
		t.Fatalf("got %+v, want running tasks", tasks)
	}
	return tokens
}
