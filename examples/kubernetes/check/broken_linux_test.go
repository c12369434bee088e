//go:build integration

package check

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// haltTime is longer than a working pod needs to become ready, and covers a trial of the broken pod.
const haltTime = 75 * time.Second

// haltAndUndo rolls out a release whose tasks all fail. The rollout must halt at its first pod while
// the old pods serve all tenants, and "kubectl rollout undo" alone must repair the workload.
func (s *service) haltAndUndo(t *testing.T) {
	s.awaitOwners(t)
	s.load.verify(t)
	sleep(t.Context(), 15*time.Second) // The old pods' runs must last before they count as working.
	total := s.load.during(t, func() {
		s.kubectl(t, "set env %s/app DATABASE_PASSWORD=wrong", s.kind)
		s.awaitUnfitPod(t)
		for end := time.Now().Add(haltTime); time.Now().Before(end); sleep(t.Context(), time.Second) {
			s.wantHalted(t)
		}
	})
	if 100*len(total.failures) > 3*total.requests {
		t.Errorf("got %d failures in %d requests, want at most 3%%, such as: %s", len(total.failures), total.requests, total.failures[0])
	}
	pods := s.pods(t)
	_, err := getAdmin(t, pods[slices.IndexFunc(pods, isBroken)], "/readyz")
	t.Log(err)
	if err == nil || !strings.Contains(err.Error(), "tenants") || strings.Contains(err.Error(), "password") {
		t.Errorf("/readyz of the broken pod: got %v, want a failure that names the set but not the error", err)
	}
	s.step(t, "Undo", func(t *testing.T) {
		s.rollBack(t)
		if slices.ContainsFunc(s.pods(t), isBroken) {
			t.Error("a pod of the broken release is left")
		}
		s.awaitOwners(t)
		s.oarlock(t, "wait")
	})
}

// awaitUnfitPod waits until an old pod reports that work fails on a peer.
func (s *service) awaitUnfitPod(t *testing.T) {
	await(t, "the broken pod is unfit", func() error {
		s.wantHalted(t)
		pods := s.pods(t)
		metrics, err := getAdmin(t, pods[slices.IndexFunc(pods, isReady)], "/metrics")
		if err == nil && !bytes.Contains(metrics, []byte(`reason="work"} 1`)) {
			return errors.New("oarlock_member_unfit has no such member")
		}
		return err
	})
}

// wantHalted checks that at most one pod is broken, that this pod is not ready, and that the old pods stay ready.
func (s *service) wantHalted(t *testing.T) {
	wantReady := 3
	if s.kind == "statefulset" {
		wantReady = 2 // A StatefulSet stops a pod before it starts the replacement.
	}
	var broken, ready int
	for _, p := range s.pods(t) {
		switch {
		case isBroken(p) && isReady(p):
			t.Fatalf("the broken pod %s is ready", p.Name)
		case isBroken(p):
			broken++
		case isReady(p):
			ready++
		}
	}
	if broken > 1 || ready < wantReady {
		t.Fatalf("got %d broken and %d ready pods, want at most 1 and at least %d", broken, ready, wantReady)
	}
}

func isBroken(p corev1.Pod) bool {
	return slices.Contains(p.Spec.Containers[0].Env, corev1.EnvVar{Name: "DATABASE_PASSWORD", Value: "wrong"})
}
