//go:build kubernetes && linux

package deploy

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// rollOutPoller allows for replacing several pods in turn, each of which may wait for DNS caches.
var rollOutPoller = proctest.Poller{Timeout: 3 * patience, Interval: 300 * time.Millisecond}

// A pod is the state of a pod at the time of a request.
type pod struct {
	in       namespace
	Metadata metadata
	Spec     struct {
		EnableServiceLinks bool
		Volumes            []metadata
	}
	Status struct {
		PodIP             string
		ContainerStatuses []struct {
			ContainerID  string
			Ready        bool
			RestartCount int
			State        struct{ Running *struct{} }
		}
	}
}

// pods returns the pods in the order of their names.
func (n namespace) pods() []pod {
	n.t.Helper()
	var list struct{ Items []pod }
	n.get("pods", &list)
	for i := range list.Items {
		list.Items[i].in = n
	}
	return list.Items
}

func (p pod) ownedBy(name string) bool {
	return len(p.Metadata.OwnerReferences) > 0 && p.Metadata.OwnerReferences[0].Name == name
}

func (p pod) hasLabels(labels map[string]string) bool {
	for label, value := range labels {
		if p.Metadata.Labels[label] != value {
			return false
		}
	}
	return true
}

func (p pod) ready() bool {
	return p.Metadata.DeletionTimestamp == "" && len(p.Status.ContainerStatuses) > 0 && p.Status.ContainerStatuses[0].Ready
}

func (p pod) restarted() bool {
	return len(p.Status.ContainerStatuses) > 0 && p.Status.ContainerStatuses[0].RestartCount > 0
}

// running reports whether the pod's first container still runs, even if the pod is being deleted.
func (p pod) running() bool {
	return slices.ContainsFunc(p.in.pods(), func(now pod) bool {
		return now.Metadata.UID == p.Metadata.UID && !now.restarted() && now.Status.ContainerStatuses[0].State.Running != nil
	})
}

func (p pod) exec(input string, args ...string) (string, error) {
	return p.in.tryKubectl(input, append([]string{"exec", "--stdin", p.Metadata.Name, "--"}, args...)...)
}

// warren runs the command line in the pod and returns its output.
func (p pod) warren(args ...string) string {
	p.in.t.Helper()
	out, err := p.exec("", append([]string{"/warren"}, args...)...)
	check(p.in.t, err)
	return out
}

// lead makes the pod's node the leader. On a busy machine it may not remain so.
func (p pod) lead() error {
	_, err := p.exec("", "/warren", "cluster", "transfer-leader", p.Metadata.Name)
	return err
}

// evict deletes the pod as a drain does, unless the disruption budget forbids it.
func (p pod) evict() error {
	return request(http.MethodPost, p.in.path("pods/"+p.Metadata.Name+"/eviction"),
		object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": p.Metadata.Name}}, nil)
}

// crash kills pods and deletes them, as when their hosts are lost.
func (n namespace) crash(pods ...pod) {
	n.t.Helper()
	for _, p := range pods {
		id := strings.TrimPrefix(p.Status.ContainerStatuses[0].ContainerID, "containerd://")
		run(n.t, "ctr", "--namespace", "k8s.io", "task", "kill", "--signal", "SIGKILL", id)
		check(n.t, request(http.MethodDelete, n.path("pods/"+p.Metadata.Name), object{"gracePeriodSeconds": 1}, nil))
	}
}
