package check

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// decode parses YAML documents. It rejects unknown kinds, and unknown or repeated fields.
func decode(data []byte) ([]runtime.Object, error) {
	scheme := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(appsv1.AddToScheme, corev1.AddToScheme, networkingv1.AddToScheme, policyv1.AddToScheme)
	if err := builder.AddToScheme(scheme); err != nil {
		return nil, err
	}
	decoder := json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme, scheme, json.SerializerOptions{Yaml: true, Strict: true})
	var objects []runtime.Object
	for documents := yaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(data))); ; {
		document, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return objects, nil
		} else if err != nil {
			return nil, err
		}
		object, _, err := decoder.Decode(document, nil, nil)
		if err != nil {
			return nil, err
		}
		objects = append(objects, object)
	}
}

// find decodes all manifests and returns the object of type T with the given name.
func find[T metav1.Object](t *testing.T, name string) (found T) {
	t.Helper()
	files, err := filepath.Glob("../manifests/*")
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	for _, file := range append(files, "../secret.yaml", "../statefulset.yaml", "../deployment.yaml", "../restore.yaml") {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		objects, err := decode(data)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		for _, object := range objects {
			if o, ok := object.(T); ok && o.GetName() == name {
				found = o
				count++
			}
		}
	}
	if count != 1 {
		t.Fatalf("got %d objects of type %T named %q, want 1", count, found, name)
	}
	return found
}

// argument returns the value of one of the container's flags.
func argument(t *testing.T, c corev1.Container, flag string) string {
	t.Helper()
	for _, arg := range c.Args {
		if value, ok := strings.CutPrefix(arg, "--"+flag+"="); ok {
			return value
		}
	}
	t.Fatalf("the container has no flag --%s", flag)
	return ""
}

// variable returns the fixed value of one of the container's variables.
func variable(t *testing.T, c corev1.Container, name string) string {
	t.Helper()
	i := slices.IndexFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == name })
	if i < 0 {
		t.Fatalf("the container has no variable %s", name)
	}
	return c.Env[i].Value
}

// containerPort resolves a port's name or number, as Kubernetes does.
func containerPort(t *testing.T, c corev1.Container, port intstr.IntOrString, protocol corev1.Protocol) string {
	t.Helper()
	for _, p := range c.Ports {
		if number := intstr.FromInt32(p.ContainerPort); p.Protocol == protocol && (port == number || port == intstr.FromString(p.Name)) {
			return ":" + number.String()
		}
	}
	t.Fatalf("the container has no %s port %s", protocol, port.String())
	return ""
}

func TestDecode_IsStrict(t *testing.T) {
	const service = "apiVersion: v1\nkind: Service\nspec:\n  clusterIP: None\n"
	if _, err := decode([]byte(service)); err != nil {
		t.Fatal(err)
	}
	for name, document := range map[string]string{
		"unknown field":  service + "  publishNotReady: true\n",
		"wrong case":     service + "  Selector: {}\n",
		"repeated field": service + "  clusterIP: None\n",
		"wrong type":     service + "  ports: 7400\n",
		"old version":    "apiVersion: policy/v1beta1\nkind: PodDisruptionBudget\n",
	} {
		if _, err := decode([]byte(document)); err == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}

func TestManifests_SelectThePods(t *testing.T) {
	set := find[*appsv1.StatefulSet](t, "app")
	policy := find[*networkingv1.NetworkPolicy](t, "app")
	for name, selector := range map[string]*metav1.LabelSelector{
		"StatefulSet":          set.Spec.Selector,
		"Deployment":           find[*appsv1.Deployment](t, "app").Spec.Selector,
		"Service":              {MatchLabels: find[*corev1.Service](t, "app").Spec.Selector},
		"peer Service":         {MatchLabels: find[*corev1.Service](t, set.Spec.ServiceName).Spec.Selector},
		"admin Service":        {MatchLabels: find[*corev1.Service](t, "app-admin").Spec.Selector},
		"PodDisruptionBudget":  find[*policyv1.PodDisruptionBudget](t, "app").Spec.Selector,
		"NetworkPolicy":        &policy.Spec.PodSelector,
		"NetworkPolicy's rule": policy.Spec.Ingress[0].From[0].PodSelector,
	} {
		s, err := metav1.LabelSelectorAsSelector(selector)
		if err != nil || s.Empty() || !s.Matches(labels.Set(set.Spec.Template.Labels)) {
			t.Errorf("%s: selector %v (error %v) does not single out the pods", name, s, err)
		}
	}
}

// Pods that are not ready yet must start together and reach each other over TCP and UDP. New pods must
// also find terminating pods, which are not ready either.
func TestManifests_PodsCanBootstrap(t *testing.T) {
	set := find[*appsv1.StatefulSet](t, "app")
	container := set.Spec.Template.Spec.Containers[0]
	peers := find[*corev1.Service](t, set.Spec.ServiceName)
	bind := argument(t, container, "bind")
	if set.Spec.PodManagementPolicy != appsv1.ParallelPodManagement {
		t.Errorf("got podManagementPolicy %q, want Parallel", set.Spec.PodManagementPolicy)
	}
	if peers.Spec.ClusterIP != corev1.ClusterIPNone || !peers.Spec.PublishNotReadyAddresses {
		t.Error("the peer Service must be headless and publish pods that are not ready")
	}
	if got, want := argument(t, container, "join"), peers.Name+bind; got != want {
		t.Errorf("got --join=%s, want %s", got, want)
	}
	allowed := find[*networkingv1.NetworkPolicy](t, "app").Spec.Ingress[0].Ports
	for _, protocol := range []corev1.Protocol{corev1.ProtocolTCP, corev1.ProtocolUDP} {
		if !slices.ContainsFunc(allowed, func(p networkingv1.NetworkPolicyPort) bool {
			return *p.Protocol == protocol && containerPort(t, container, *p.Port, protocol) == bind
		}) {
			t.Errorf("the NetworkPolicy blocks %s on %s", protocol, bind)
		}
	}
}

func TestManifests_PortsAndVolumes(t *testing.T) {
	set := find[*appsv1.StatefulSet](t, "app")
	container := set.Spec.Template.Spec.Containers[0]
	for _, port := range []intstr.IntOrString{
		container.LivenessProbe.HTTPGet.Port, container.ReadinessProbe.HTTPGet.Port,
		find[*corev1.Service](t, "app-admin").Spec.Ports[0].TargetPort,
	} {
		if got, want := containerPort(t, container, port, corev1.ProtocolTCP), variable(t, container, "OARLOCK_LISTEN"); got != want {
			t.Errorf("port %s: got %s, want %s", port.String(), got, want)
		}
	}
	target := find[*corev1.Service](t, "app").Spec.Ports[0].TargetPort
	if got, want := containerPort(t, container, target, corev1.ProtocolTCP), argument(t, container, "http"); got != want {
		t.Errorf("the Service leads to %s, want %s", got, want)
	}
	rules := find[*networkingv1.NetworkPolicy](t, "app").Spec.Ingress
	for _, port := range container.Ports {
		admits := func(p networkingv1.NetworkPolicyPort) bool {
			return *p.Protocol == port.Protocol && p.Port.IntVal == port.ContainerPort
		}
		if !slices.ContainsFunc(rules, func(r networkingv1.NetworkPolicyIngressRule) bool { return slices.ContainsFunc(r.Ports, admits) }) {
			t.Errorf("the NetworkPolicy blocks the port %s", port.Name)
		}
	}
	mounts := map[string]string{}
	for _, m := range container.VolumeMounts {
		mounts[m.Name] = m.MountPath
	}
	if got, want := filepath.Dir(argument(t, container, "dir")), mounts[set.Spec.VolumeClaimTemplates[0].Name]; got != want {
		t.Errorf("the data directory is in %s, but the volume is mounted at %q", got, want)
	}
	if got, want := filepath.Dir(argument(t, container, "secret-file")), mounts[set.Spec.Template.Spec.Volumes[0].Name]; got != want {
		t.Errorf("secrets are read from %s, but mounted at %q", got, want)
	}
	if got := find[*policyv1.PodDisruptionBudget](t, "app").Spec.MaxUnavailable.IntValue(); got != 1 {
		t.Errorf("got maxUnavailable %d, want 1", got)
	}
}

// The kubelet must not kill a pod that is still shutting down.
func TestManifests_GracePeriod(t *testing.T) {
	spec := find[*appsv1.StatefulSet](t, "app").Spec.Template.Spec
	grace := time.Duration(*spec.TerminationGracePeriodSeconds) * time.Second
	timeout, err := time.ParseDuration(argument(t, spec.Containers[0], "shutdown-timeout"))
	if err != nil || timeout >= grace {
		t.Errorf("got --shutdown-timeout=%v, %v, want less than %v", timeout, err, grace)
	}
}

// The Deployment has the StatefulSet's pods without their volumes, so the other tests cover both.
func TestManifests_Deployment(t *testing.T) {
	want := find[*appsv1.StatefulSet](t, "app").Spec.Template
	spec := &want.Spec
	spec.Containers[0].Args = slices.Insert(spec.Containers[0].Args, 3, "--ephemeral")
	spec.Containers[0].Env = append(spec.Containers[0].Env, corev1.EnvVar{Name: "OARLOCK_TOKENS_FROM_CLOCK", Value: "true"})
	release := slices.IndexFunc(spec.Containers[0].Env, func(e corev1.EnvVar) bool { return e.Name == "OARLOCK_RELEASE" })
	hash := spec.Containers[0].Env[release].ValueFrom.FieldRef
	hash.FieldPath = strings.Replace(hash.FieldPath, appsv1.StatefulSetRevisionLabel, appsv1.DefaultDeploymentUniqueLabelKey, 1)
	empty := corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}
	spec.Volumes = slices.Insert(spec.Volumes, 0, corev1.Volume{Name: "data", VolumeSource: empty})
	for i := range spec.TopologySpreadConstraints {
		spec.TopologySpreadConstraints[i].MatchLabelKeys = []string{appsv1.DefaultDeploymentUniqueLabelKey}
	}
	if got := find[*appsv1.Deployment](t, "app").Spec.Template; !reflect.DeepEqual(got, want) {
		t.Errorf("got the pods\n%v\nwant\n%v", &got, &want)
	}
}

// The root directory is read-only, and a command copies a piped backup to /tmp.
func TestManifests_TemporaryDirectory(t *testing.T) {
	for name, pod := range map[string]corev1.PodSpec{
		"StatefulSet": find[*appsv1.StatefulSet](t, "app").Spec.Template.Spec,
		"Deployment":  find[*appsv1.Deployment](t, "app").Spec.Template.Spec,
		"restore":     find[*corev1.Pod](t, "app-restore").Spec,
	} {
		isWritableTmp := func(m corev1.VolumeMount) bool {
			isEmptyDir := func(v corev1.Volume) bool { return v.Name == m.Name && v.EmptyDir != nil }
			return m.MountPath == "/tmp" && !m.ReadOnly && slices.ContainsFunc(pod.Volumes, isEmptyDir)
		}
		if !slices.ContainsFunc(pod.Containers[0].VolumeMounts, isWritableTmp) {
			t.Errorf("%s: got no writable volume at /tmp", name)
		}
	}
}
