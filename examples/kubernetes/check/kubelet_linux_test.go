//go:build integration

package check

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
)

// proxyDelay is the least time that a change of a Service's endpoints takes to reach its clients.
const proxyDelay = time.Second

// A kubelet stands in for the kubelets, the DNS and the service proxy of one Kubernetes namespace.
type kubelet struct {
	t         *testing.T
	api       *api
	namespace string
	subnet    int
	workers   sync.WaitGroup
	pullTime  atomic.Int64 // the time.Duration for which a new pod waits for its image

	mu        sync.Mutex // guards the maps
	pods      map[types.UID]*podWorker
	endpoints map[string][]string // the ready addresses of each Service, with its first port
}

// startKubelet runs the pods of a namespace until the test ends.
func startKubelet(t *testing.T, a *api, namespace string, subnet int) *kubelet {
	k := &kubelet{t: t, api: a, namespace: namespace, subnet: subnet, pods: map[types.UID]*podWorker{}}
	must(t, os.MkdirAll(sandboxPath(namespace, "etc"), 0o755))
	t.Cleanup(k.workers.Wait)
	for _, step := range []func(context.Context) error{k.syncPods, k.syncServices} {
		k.workers.Go(func() { // stops with the test
			for sleep(t.Context(), 300*time.Millisecond) {
				k.report(step(t.Context()))
			}
		})
	}
	return k
}

// report fails the test because of an error in the background, unless the test is ending.
func (k *kubelet) report(err error) {
	if err != nil && k.t.Context().Err() == nil {
		k.t.Error(err)
	}
}

// path returns the path of a core resource in the API.
func (k *kubelet) path(resource string) string {
	return "/api/v1/namespaces/" + k.namespace + "/" + resource
}

func (k *kubelet) listPods(ctx context.Context) ([]corev1.Pod, error) {
	var list corev1.PodList
	err := k.api.do(ctx, "GET", k.path("pods"), nil, &list)
	return list.Items, err
}

// syncPods starts the pods that the scheduler has placed, and stops those that are being deleted.
func (k *kubelet) syncPods(ctx context.Context) error {
	pods, err := k.listPods(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range pods {
		if p.Spec.NodeName == "" {
			continue
		}
		w := k.pods[p.UID]
		if w == nil {
			w = newPodWorker(k, p, fmt.Sprintf("10.244.%d.%d", k.subnet, len(k.pods)+1))
			k.pods[p.UID] = w
			k.workers.Go(func() { k.report(w.run()) }) // stops with the pod or the test
		}
		if p.DeletionTimestamp != nil {
			w.terminate()
		}
	}
	return err
}

// worker returns the worker of a pod that is running.
func (k *kubelet) worker(p corev1.Pod) *podWorker {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.pods[p.UID]
}

// syncServices publishes the EndpointSlices to dial, and those of headless Services in the pods'
// /etc/hosts. Go caches that file for 5 s, much as a cluster's DNS caches its answers.
func (k *kubelet) syncServices(ctx context.Context) error {
	var list discoveryv1.EndpointSliceList
	if err := k.api.do(ctx, "GET", "/apis/discovery.k8s.io/v1/namespaces/"+k.namespace+"/endpointslices", nil, &list); err != nil {
		return err
	}
	var hosts []byte
	endpoints := map[string][]string{}
	for _, slice := range list.Items {
		service := slice.Labels[discoveryv1.LabelServiceName]
		_, headless := slice.Labels[corev1.IsHeadlessService]
		for _, e := range slice.Endpoints {
			switch {
			case !*e.Conditions.Ready:
			case headless:
				hosts = fmt.Appendln(hosts, e.Addresses[0], service)
			default:
				endpoints[service] = append(endpoints[service], net.JoinHostPort(e.Addresses[0], strconv.Itoa(int(*slice.Ports[0].Port))))
			}
		}
	}
	sleep(ctx, proxyDelay)
	k.mu.Lock()
	k.endpoints = endpoints
	k.mu.Unlock()
	file := sandboxPath(k.namespace, "etc", "hosts")
	return errors.Join(os.WriteFile(file+".new", hosts, 0o644), os.Rename(file+".new", file))
}

// dial connects to a random ready pod of a Service. Like kube-proxy, it tries no second pod, and
// leaves the connection open when the pod is no longer ready.
func (k *kubelet) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	service, _, _ := net.SplitHostPort(addr)
	k.mu.Lock()
	ready := k.endpoints[service]
	k.mu.Unlock()
	if len(ready) == 0 {
		return nil, fmt.Errorf("the Service %s has no ready pod", service)
	}
	return new(net.Dialer).DialContext(ctx, network, ready[rand.N(len(ready))])
}
