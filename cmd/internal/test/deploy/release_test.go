//go:build kubernetes && linux

package deploy

import (
	"net/http"
	"os/exec"
	"slices"
	"testing"
)

// smallRequests lets the pods of all tests fit on one node.
const smallRequests = "resources: {requests: {cpu: 10m, memory: 64Mi}}"

// A release is an installation of the chart in a namespace of its own, which enforces the
// restricted Pod Security Standard.
type release struct {
	namespace
	name string
}

func newRelease(t *testing.T, name, namespace string) release {
	t.Helper()
	return release{newNamespace(t, namespace, "restricted"), name}
}

// upgrade installs or upgrades the release, and returns Helm's output with the notes.
func (r release) upgrade(flags ...string) (string, error) {
	return output(exec.Command("helm", slices.Concat([]string{"upgrade", "--install", "--reset-values", r.name, chart,
		"--namespace", r.ns}, valuesFile(r.t, smallRequests), flags)...))
}

func (r release) tryHelm(flags ...string) error {
	_, err := r.upgrade(flags...)
	return err
}

func (r release) helm(flags ...string) string {
	r.t.Helper()
	out, err := r.upgrade(flags...)
	check(r.t, err)
	return out
}

// test runs helm test.
func (r release) test() error {
	_, err := output(exec.Command("helm", "test", r.name, "--namespace", r.ns))
	return err
}

// fullName returns the name of the nodes' StatefulSet, which sorts before the archiver's.
func (r release) fullName() string {
	r.t.Helper()
	var list struct{ Items []statefulSet }
	check(r.t, request(http.MethodGet, "/apis/apps/v1/namespaces/"+r.ns+"/statefulsets", nil, &list))
	if len(list.Items) == 0 {
		r.t.Fatal("the release has no StatefulSet")
	}
	return list.Items[0].Metadata.Name
}

// rollOut calls rollOutSet for the nodes.
func (r release) rollOut() (nodes []pod, leastReady int) {
	r.t.Helper()
	return r.rollOutSet(r.fullName())
}
