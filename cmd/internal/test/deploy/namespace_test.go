//go:build kubernetes && linux

package deploy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// apiServer is the kubectl proxy that .ci/kubernetes starts. Polling it costs less than kubectl.
const apiServer = "http://127.0.0.1:8001"

var apiClient = &http.Client{Timeout: patience}

// object is a JSON object for a request.
type object = map[string]any

// request calls the API server. body and result may be nil.
func request(method, path string, body object, result any) error {
	var payload []byte
	if body != nil {
		payload, _ = json.Marshal(body)
	}
	r, err := http.NewRequest(method, apiServer+path, bytes.NewReader(payload))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	response, err := apiClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	case result == nil:
		return nil
	}
	return json.Unmarshal(text, result)
}

type metadata struct {
	Name, UID, DeletionTimestamp string
	Generation                   int
	Labels                       map[string]string
	OwnerReferences              []struct{ Name string }
}

// A namespace belongs to one test, and is deleted after it.
type namespace struct {
	t  *testing.T
	ns string
}

// newNamespace creates a namespace that enforces a Pod Security Standard: restricted or baseline.
func newNamespace(t *testing.T, name, standard string) namespace {
	t.Helper()
	check(t, request(http.MethodPost, "/api/v1/namespaces", object{"metadata": object{"name": name,
		"labels": object{"pod-security.kubernetes.io/enforce": standard}}}, nil))
	n := namespace{t, name}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("warnings:", n.warnings())
			for _, p := range n.pods() {
				log, err := n.tryKubectl("", "logs", "--tail=30", p.Metadata.Name)
				t.Logf("%s: %+v %v\n%s", p.Metadata.Name, p.Status, err, log)
			}
		}
		check(t, request(http.MethodDelete, "/api/v1/namespaces/"+name, nil, nil))
	})
	return n
}

func (n namespace) tryKubectl(input string, args ...string) (string, error) {
	cmd := exec.Command("kubectl", append([]string{"--namespace", n.ns}, args...)...)
	cmd.Stdin = strings.NewReader(input)
	return output(cmd)
}

func (n namespace) kubectl(args ...string) string {
	n.t.Helper()
	out, err := n.tryKubectl("", args...)
	check(n.t, err)
	return out
}

// path returns the path of a resource in the core API group.
func (n namespace) path(resource string) string {
	return "/api/v1/namespaces/" + n.ns + "/" + resource
}

func (n namespace) get(resource string, result any) {
	n.t.Helper()
	check(n.t, request(http.MethodGet, n.path(resource), nil, result))
}

// secrets returns the data of the Secrets by name, without Helm's own.
func (n namespace) secrets() map[string]map[string][]byte {
	n.t.Helper()
	var list struct {
		Items []struct {
			Metadata metadata
			Data     map[string][]byte
		}
	}
	n.get("secrets", &list)
	secrets := map[string]map[string][]byte{}
	for _, s := range list.Items {
		if !strings.HasPrefix(s.Metadata.Name, "sh.helm.") {
			secrets[s.Metadata.Name] = s.Data
		}
	}
	return secrets
}

func (n namespace) createSecret(name string, data map[string][]byte) {
	n.t.Helper()
	check(n.t, request(http.MethodPost, n.path("secrets"), object{"metadata": object{"name": name}, "data": data}, nil))
}

// warnings returns the warning events, which explain why a pod does not run.
func (n namespace) warnings() string {
	var list struct {
		Items []struct{ Reason, Message string }
	}
	n.get("events?fieldSelector=type=Warning", &list)
	return fmt.Sprint(list.Items)
}

// statefulSet is the part of a StatefulSet that the tests read.
type statefulSet struct {
	Metadata metadata
	Spec     struct{ Replicas int }
	Status   struct {
		ObservedGeneration int
		UpdateRevision     string
	}
}

// statefulSet returns a StatefulSet, once the controller has seen its last change.
func (n namespace) statefulSet(name string) (set statefulSet) {
	n.t.Helper()
	eventually(n.t, func() error {
		check(n.t, request(http.MethodGet, "/apis/apps/v1/namespaces/"+n.ns+"/statefulsets/"+name, nil, &set))
		if set.Status.ObservedGeneration != set.Metadata.Generation {
			return fmt.Errorf("the controller has not processed %+v", set)
		}
		return nil
	})
	return set
}

// rollOutSet waits until a StatefulSet is up to date and ready, and returns its pods in order. The
// second result is the smallest number of pods that were ready meanwhile. A container that exits
// fails the test, although the kubelet would restart it.
func (n namespace) rollOutSet(name string) (pods []pod, leastReady int) {
	n.t.Helper()
	set := n.statefulSet(name)
	leastReady = set.Spec.Replicas
	rollOutPoller.Eventually(n.t, func() error {
		pods = slices.DeleteFunc(n.pods(), func(p pod) bool { return !p.ownedBy(name) })
		ready, updated := 0, 0
		for _, p := range pods {
			if p.restarted() && p.Metadata.DeletionTimestamp == "" {
				n.t.Fatalf("%s exited:\n%s", p.Metadata.Name, n.kubectl("logs", "--previous", "--tail=30", p.Metadata.Name))
			}
			if p.ready() {
				ready++
			}
			if p.ready() && p.Metadata.Labels["controller-revision-hash"] == set.Status.UpdateRevision {
				updated++
			}
		}
		leastReady = min(leastReady, ready)
		if updated != set.Spec.Replicas || len(pods) != updated {
			return fmt.Errorf("%d of %d pods are updated and ready, want %d", updated, len(pods), set.Spec.Replicas)
		}
		return nil
	})
	return pods, leastReady
}

// endpoints returns the addresses to which a service forwards a port, and last the service's own.
// It first waits until the service has all the ready pods that it selects.
func (n namespace) endpoints(name string, port int) (addresses []string) {
	n.t.Helper()
	type namedPort struct {
		Name string
		Port int
	}
	var service struct {
		Spec struct {
			ClusterIP string
			Selector  map[string]string
			Ports     []namedPort
		}
	}
	n.get("services/"+name, &service)
	i := slices.IndexFunc(service.Spec.Ports, func(p namedPort) bool { return p.Port == port })
	if i < 0 {
		return nil
	}
	eventually(n.t, func() error {
		var list struct {
			Items []struct {
				Ports     []namedPort
				Endpoints []struct {
					Addresses  []string
					Conditions struct{ Ready bool }
				}
			}
		}
		check(n.t, request(http.MethodGet, "/apis/discovery.k8s.io/v1/namespaces/"+n.ns+
			"/endpointslices?labelSelector=kubernetes.io/service-name="+name, nil, &list))
		addresses = nil
		var got, want []string
		for _, slice := range list.Items {
			j := slices.IndexFunc(slice.Ports, func(p namedPort) bool { return p.Name == service.Spec.Ports[i].Name })
			for _, e := range slice.Endpoints {
				if j >= 0 && e.Conditions.Ready {
					got = append(got, e.Addresses[0])
					addresses = append(addresses, fmt.Sprintf("%s:%d", e.Addresses[0], slice.Ports[j].Port))
				}
			}
		}
		for _, p := range n.pods() {
			if p.ready() && p.hasLabels(service.Spec.Selector) {
				want = append(want, p.Status.PodIP)
			}
		}
		slices.Sort(got)
		slices.Sort(want)
		if len(got) == 0 || !slices.Equal(got, want) {
			return fmt.Errorf("the service %s has the endpoints %v, and the ready pods are %v", name, got, want)
		}
		return nil
	})
	return append(addresses, fmt.Sprintf("%s:%d", service.Spec.ClusterIP, port))
}

// expectJob waits for a job, which must succeed and print the text.
func (n namespace) expectJob(name, text string) {
	n.t.Helper()
	n.kubectl("wait", "--for=condition=Complete", "--timeout="+patience.String(), "job/"+name)
	if log := n.kubectl("logs", "job/"+name); !strings.Contains(log, text) {
		n.t.Fatalf("%s did not print %q:\n%s", name, text, log)
	}
}

func (n namespace) deleteClaims(names ...string) {
	n.t.Helper()
	n.kubectl(append([]string{"delete", "pvc", "--timeout=" + patience.String()}, names...)...)
}
