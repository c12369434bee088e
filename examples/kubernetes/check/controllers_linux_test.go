//go:build integration

package check

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Under Kubernetes' own controllers, ordinary operations lose no acknowledged write and fail no
// request. Nobody drains a node, and the steps follow each other without a pause.
func TestControllers(t *testing.T) {
	if !inSandbox() {
		if os.Getenv("OARLOCK_NIGHTLY") == "" {
			t.Skip("set OARLOCK_NIGHTLY=1 to run the manifests under Kubernetes' controllers")
		}
		runInSandbox(t)
		return
	}
	prepareSandbox(t)
	a := startControlPlane(t)
	// The lanes run side by side, and take about equally long. With t.Parallel, a long test could start last.
	lanes := [][]struct {
		name, kind string
		test       func(*service, *testing.T)
	}{
		{{"statefulset", "statefulset", (*service).releaseWithVolumes}},
		{{"deployment", "deployment", (*service).release}, {"delete-all", "deployment", (*service).deleteAllPods}},
		{{"volumes", "statefulset", (*service).resizeWithVolumes}, {"broken-stateful", "statefulset", (*service).haltAndUndo}},
		{{"crashing", "deployment", (*service).rollOutCrashing}, {"scaling", "deployment", (*service).resize}},
		{{"evicted", "deployment", (*service).rollOutEvicted}, {"broken-ephemeral", "deployment", (*service).haltAndUndo}},
		{{"total-loss", "deployment", (*service).startOver}, {"recovery", "deployment", (*service).recoverShard}},
	}
	var running sync.WaitGroup
	var subnets atomic.Int32
	for _, lane := range lanes {
		running.Go(func() { // stops after the lane's last test
			for _, c := range lane {
				t.Run(c.name, func(t *testing.T) {
					s := &service{k: startKubelet(t, a, c.name, int(subnets.Add(1))), kind: c.kind}
					s.deploy(t)
					s.load = newLoad(t, s.k)
					c.test(s, t)
				})
			}
		})
	}
	running.Wait()
}

// A service is the example in a Kubernetes namespace of its own.
type service struct {
	k    *kubelet
	kind string // of the workload
	load *load
}

// release runs the rollouts that both workloads must pass.
func (s *service) release(t *testing.T) {
	s.step(t, "Rollout", func(t *testing.T) { s.rollOut(t, "v2") })
	s.step(t, "Rollback", s.rollBack)
	s.step(t, "EvictionDuringRollout", s.evictDuringRollout)
}

func (s *service) releaseWithVolumes(t *testing.T) {
	s.release(t)
	t.Run("CrashingRollout", s.rollOutCrashing)
	t.Run("Restore", s.restore)
}

// resize runs the changes of size that both workloads must pass.
func (s *service) resize(t *testing.T) {
	s.step(t, "ScaleToNine", func(t *testing.T) { s.scaleUp(t, 9) })
	s.step(t, "ScaleToThree", func(t *testing.T) { s.scale(t, 3) })
	s.step(t, "RolloutAfterScaling", func(t *testing.T) { s.rollOut(t, "v4") })
}

func (s *service) resizeWithVolumes(t *testing.T) {
	s.resize(t)
	s.step(t, "ScaleOntoOldVolumes", func(t *testing.T) { s.scaleUp(t, 5) })
	s.step(t, "ScaleFromFiveToThree", func(t *testing.T) { s.scale(t, 3) })
}

// step runs an operation during which no request may fail.
func (s *service) step(t *testing.T, name string, operate func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		total := s.load.during(t, func() { operate(t) })
		slices.Sort(total.failures)
		if total.requests == 0 || len(total.failures) > 0 {
			t.Errorf("want requests without failures, got these first:\n%s", strings.Join(total.failures[:min(10, len(total.failures))], "\n"))
		}
		s.load.verify(t)
	})
}

// deploy follows the README.
func (s *service) deploy(t *testing.T) {
	s.kubectl(t, "create namespace %s", s.k.namespace)
	s.kubectl(t, "label namespace %s pod-security.kubernetes.io/enforce=restricted", s.k.namespace)
	template, err := os.ReadFile("../secret.yaml")
	must(t, err)
	secret := os.Expand(string(template), func(string) string { return rand.Text() + rand.Text() })
	file := sandboxPath(s.k.namespace, "secret.yaml")
	must(t, os.WriteFile(file, []byte(secret), 0o600))
	s.kubectl(t, "create -f %s", file)
	s.kubectl(t, "create configmap app-bootstrap --from-literal=nodes=3")
	s.kubectl(t, "apply -f ../manifests -f ../%s.yaml", s.kind)
	s.awaitPods(t, 3)
	s.kubectl(t, "delete configmap app-bootstrap")
	members := s.oarlock(t, "members", "--json")
	if got := bytes.Count(members, []byte(`"release"`)); got != 3 {
		t.Errorf("got %d members with a release, want 3:\n%s", got, members)
	}
	for _, zone := range []string{"zone-0", "zone-1", "zone-2"} {
		if !bytes.Contains(members, []byte(zone)) {
			t.Errorf("got no member in %s:\n%s", zone, members)
		}
	}
}

func (s *service) rollOut(t *testing.T, tag string) {
	s.kubectl(t, "set image %s/app app=oarlock-example:%s", s.kind, tag)
	s.awaitPods(t, 3)
}

func (s *service) rollBack(t *testing.T) {
	s.kubectl(t, "rollout undo %s/app", s.kind)
	s.awaitPods(t, 3)
}

func (s *service) scale(t *testing.T, pods int) {
	s.kubectl(t, "scale %s/app --replicas=%d", s.kind, pods)
	s.awaitPods(t, pods)
}

// scaleUp also waits until every pod owns a shard. Removing pods that hold nothing would prove nothing.
func (s *service) scaleUp(t *testing.T, pods int) {
	s.scale(t, pods)
	s.awaitOwners(t)
}

// awaitOwners waits until every pod owns a shard.
func (s *service) awaitOwners(t *testing.T) {
	ownsShards := regexp.MustCompile(`(?m)^oarlock_shards_owned [1-9]`)
	for _, p := range s.pods(t) {
		await(t, p.Name+" owns a shard", func() error {
			metrics, err := getAdmin(t, p, "/metrics")
			if err == nil && !ownsShards.Match(metrics) {
				return errors.New("oarlock_shards_owned is 0")
			}
			return err
		})
	}
}

// evictDuringRollout evicts one pod as the rollout begins, which no disruption budget can prevent. It
// evicts a second pod as soon as the budget allows that.
func (s *service) evictDuringRollout(t *testing.T) {
	s.evict(t)
	s.kubectl(t, "set image %s/app app=oarlock-example:v3", s.kind)
	s.evict(t)
	s.awaitPods(t, 3)
}

// evict evicts a ready pod, and tries again while the budget refuses, as "kubectl drain" does.
func (s *service) evict(t *testing.T) {
	await(t, "a pod is evicted", func() error {
		pods := s.pods(t)
		i := slices.IndexFunc(pods, isReady)
		if i < 0 {
			return errors.New("no pod is ready")
		}
		eviction := fmt.Appendf(nil, `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}}`, pods[i].Name)
		err := s.k.api.do(t.Context(), "POST", s.k.path("pods/"+pods[i].Name+"/eviction"), eviction, nil)
		if !errors.Is(err, errRefused) {
			must(t, err)
			t.Logf("%s evicted %s", time.Now().UTC().Format(time.TimeOnly), pods[i].Name)
		}
		return err
	})
}

func (s *service) rollOutCrashing(t *testing.T) { s.failRollout(t, crashingImage) }

func (s *service) rollOutEvicted(t *testing.T) { s.failRollout(t, evictedImage) }

// failRollout rolls out an image whose pods live only briefly, and then rolls back. Requests to the
// dying pods fail, but no write may be lost.
func (s *service) failRollout(t *testing.T, image string) {
	s.load.during(t, func() {
		s.kubectl(t, "set image %s/app app=%s", s.kind, image)
		sleep(t.Context(), 3*briefLife)
		s.rollBack(t)
	})
	s.oarlock(t, "wait", "--available")
	s.load.verify(t)
}

// restore takes a backup, deletes the pods and their volumes, and follows the manual.
func (s *service) restore(t *testing.T) {
	s.load.verify(t)
	backup := s.oarlock(t, "backup", "-")
	s.scale(t, 0)
	s.kubectl(t, "delete pvc -l app=app")
	s.kubectl(t, "create -f ../restore.yaml")
	s.kubectl(t, "wait --for=condition=Ready pod/app-restore --timeout=5m")
	stdin := <-s.k.worker(s.pods(t)[0]).stdin // stands in for "kubectl attach"
	_, err := stdin.Write(backup)
	must(t, errors.Join(err, stdin.Close()))
	s.kubectl(t, "wait --for=jsonpath={.status.phase}=Succeeded pod/app-restore --timeout=5m")
	s.kubectl(t, "delete pod app-restore")
	s.scale(t, 3)
	s.load.awaitService(t)
	s.load.verify(t)
}

// awaitPods waits until the rollout is complete, that many pods are ready, and all others are gone.
func (s *service) awaitPods(t *testing.T, count int) {
	t.Helper()
	s.kubectl(t, "rollout status %s/app --timeout=7m", s.kind)
	await(t, "the pods are ready", func() error {
		pods := s.pods(t)
		for _, p := range pods {
			if !isReady(p) {
				return fmt.Errorf("%s is starting or stopping", p.Name)
			}
		}
		if len(pods) != count {
			return fmt.Errorf("got %d pods, want %d", len(pods), count)
		}
		return nil
	})
}

// pods returns the pods that have not failed for good.
func (s *service) pods(t *testing.T) []corev1.Pod {
	pods, err := s.k.listPods(t.Context())
	must(t, err)
	return slices.DeleteFunc(pods, func(p corev1.Pod) bool { return p.Status.Phase == corev1.PodFailed })
}

// getAdmin reads a route of the pod's admin port that needs no token.
func getAdmin(t *testing.T, p corev1.Pod, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+p.Status.PodIP+":8400"+path, nil)
	must(t, err)
	return send(http.DefaultClient, request)
}

func isReady(p corev1.Pod) bool {
	return p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

func (s *service) kubectl(t *testing.T, format string, args ...any) {
	t.Helper()
	line := fmt.Sprintf(format, args...)
	t.Logf("%s kubectl %s", time.Now().UTC().Format(time.TimeOnly), line)
	run(t, "kubectl", append(strings.Fields(line), "--namespace", s.k.namespace)...)
}

// oarlock runs the command-line tool in the first pod, as "kubectl exec" would.
func (s *service) oarlock(t *testing.T, args ...string) []byte {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 7*time.Minute) // "wait" has no limit of its own.
	defer cancel()
	cmd, err := s.k.worker(s.pods(t)[0]).command(ctx, append([]string{"oarlock"}, args...)...)
	must(t, err)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("oarlock %q: %v\n%s", args, err, out)
	}
	return out
}
