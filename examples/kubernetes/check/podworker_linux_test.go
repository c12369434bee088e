//go:build integration

package check

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// All images run the same program, but the processes of these two are killed after briefLife.
const (
	crashingImage = "oarlock-example:crashing" // restarts in its pod, as after running out of memory
	evictedImage  = "oarlock-example:evicted"  // loses its pod, as after filling the machine's disk

	briefLife = 45 * time.Second // A new pod without a volume has just become ready by then.
)

// A podWorker runs the only container of a pod as a process.
type podWorker struct {
	k         *kubelet
	pod       corev1.Pod
	container corev1.Container
	ip        string
	log       *log.Logger
	stdin     chan io.WriteCloser // delivers the input of a container that asks for one

	wanted    context.Context // ends when the pod is being deleted
	terminate context.CancelFunc
	powered   context.Context // ends when the pod's machine is lost
	powerOff  context.CancelFunc
}

func newPodWorker(k *kubelet, p corev1.Pod, ip string) *podWorker {
	w := &podWorker{k: k, pod: p, container: p.Spec.Containers[0], ip: ip, stdin: make(chan io.WriteCloser, 1)}
	w.wanted, w.terminate = context.WithCancel(k.t.Context())
	w.powered, w.powerOff = context.WithCancel(k.t.Context())
	return w
}

// run takes the pod from its start to its removal from the API.
func (w *podWorker) run() error {
	ctx := w.k.t.Context()
	file, err := openLog(w.k.namespace + "." + w.pod.Name)
	if err != nil {
		return err
	}
	defer file.Close()
	w.log = log.New(file, "kubelet: ", log.Lmicroseconds|log.LUTC|log.Lmsgprefix)
	if err := errors.Join(w.connect(), w.mount(ctx)); err != nil {
		return err
	}
	sleep(w.wanted, time.Duration(w.k.pullTime.Load()))
	phase := w.runContainer()
	w.k.report(ip("netns delete %s", w.ip)) // Packets to the address now get no answer.
	w.setStatus(phase, corev1.ConditionFalse)
	if w.wanted.Err() == nil {
		return nil // The API server removes a finished pod without its kubelet.
	}
	options := fmt.Appendf(nil, `{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, w.pod.UID)
	err = w.k.api.do(ctx, "DELETE", w.k.path("pods/"+w.pod.Name), options, nil)
	w.log.Printf("removed the pod: %v", err) // A controller may have removed the pod first.
	return nil
}

func (w *podWorker) livesBriefly() bool {
	return w.container.Image == crashingImage || w.container.Image == evictedImage
}

// runContainer restarts the process as the pod's policy says, and returns the pod's final phase.
// The test fails if a process of a working image fails.
func (w *podWorker) runContainer() corev1.PodPhase {
	restarts := w.pod.Spec.RestartPolicy == corev1.RestartPolicyAlways && w.container.Image != evictedImage
	for backoff := time.Duration(0); ; backoff = max(10*time.Second, 2*backoff) {
		err := w.runProcess()
		w.log.Printf("exited: %v", err)
		if w.powered.Err() != nil {
			return corev1.PodFailed
		}
		if err != nil && !w.livesBriefly() {
			w.k.report(fmt.Errorf("pod %s: %w", w.pod.Name, err))
		}
		w.setStatus(corev1.PodRunning, corev1.ConditionFalse)
		switch {
		case restarts && sleep(w.wanted, backoff):
		case err != nil:
			return corev1.PodFailed
		default:
			return corev1.PodSucceeded
		}
	}
}

// runProcess runs the process once. A deletion or a failed probe sends SIGTERM, and the end of the
// grace period SIGKILL.
func (w *podWorker) runProcess() error {
	running, kill := context.WithCancel(w.powered)
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer kill()
	cmd, err := w.command(running, w.container.Args...)
	if err != nil {
		return err
	}
	cmd.Stdout, cmd.Stderr = w.log.Writer(), w.log.Writer()
	if w.container.Stdin {
		stdin, err := cmd.StdinPipe()
		if err != nil {
			return err
		}
		w.stdin <- stdin
	}
	w.log.Printf("starting %s at %s on %s", w.container.Image, w.ip, w.pod.Spec.NodeName)
	if err := cmd.Start(); err != nil {
		return err
	}
	if w.livesBriefly() {
		defer time.AfterFunc(briefLife, kill).Stop()
	}
	w.setStatus(corev1.PodRunning, corev1.ConditionFalse)
	probing, stop := context.WithCancel(w.wanted)
	defer stop()
	helpers.Go(func() { // stops with the process
		w.runProbes(probing)
		if cmd.Process.Signal(syscall.SIGTERM) == nil {
			w.log.Print("sent SIGTERM")
		}
		sleep(running, time.Duration(*w.pod.Spec.TerminationGracePeriodSeconds)*time.Second)
		kill()
	})
	return cmd.Wait()
}

// runProbes reports the pod's readiness until ctx ends or the liveness probe fails.
func (w *podWorker) runProbes(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var readiness sync.WaitGroup
	defer readiness.Wait()
	defer cancel()
	readiness.Go(func() { // stops with ctx
		for w.awaitProbe(ctx, w.container.ReadinessProbe, true) {
			w.setStatus(corev1.PodRunning, corev1.ConditionTrue)
			if w.awaitProbe(ctx, w.container.ReadinessProbe, false) {
				w.setStatus(corev1.PodRunning, corev1.ConditionFalse)
			}
		}
	})
	if w.awaitProbe(ctx, w.container.LivenessProbe, false) {
		w.k.report(fmt.Errorf("pod %s failed its liveness probe", w.pod.Name))
	}
}

// awaitProbe waits until a probe has passed, or failed, as often as its threshold demands. It returns
// false if ctx ends first. A missing probe always passes.
func (w *podWorker) awaitProbe(ctx context.Context, p *corev1.Probe, pass bool) bool {
	if p == nil {
		if !pass {
			<-ctx.Done()
		}
		return ctx.Err() == nil
	}
	threshold := p.FailureThreshold
	if pass {
		threshold = p.SuccessThreshold
	}
	for count := int32(0); count < threshold && sleep(ctx, time.Duration(p.PeriodSeconds)*time.Second); {
		count++
		if w.probe(ctx, p) != pass {
			count = 0
		}
	}
	return ctx.Err() == nil
}

func (w *podWorker) probe(ctx context.Context, p *corev1.Probe) bool {
	i := slices.IndexFunc(w.container.Ports, func(port corev1.ContainerPort) bool { return port.Name == p.HTTPGet.Port.String() })
	url := fmt.Sprintf("http://%s:%d%s", w.ip, w.container.Ports[i].ContainerPort, p.HTTPGet.Path)
	request, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err == nil {
		request.Close = true
		_, err = send(&http.Client{Timeout: time.Duration(p.TimeoutSeconds) * time.Second}, request)
	}
	if err != nil {
		w.log.Print(err)
	}
	return err == nil
}

func (w *podWorker) setStatus(phase corev1.PodPhase, ready corev1.ConditionStatus) {
	w.log.Printf("phase %s, ready %s", phase, ready)
	patch, err := json.Marshal(map[string]corev1.PodStatus{"status": {
		Phase: phase, PodIP: w.ip, PodIPs: []corev1.PodIP{{IP: w.ip}},
		Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: ready, LastTransitionTime: metav1.Now()}},
	}})
	w.k.report(err)
	w.k.report(w.k.api.do(w.k.t.Context(), "PATCH", w.k.path("pods/"+w.pod.Name+"/status"), patch, nil))
}
