package proctest

import (
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/protocol/native"
)

// Cluster is a cluster of warren processes that ends with its test.
type Cluster struct{ *localcluster.Nodes }

// New configures size nodes with further flags for serve, without starting them.
func New(t testing.TB, binary string, size int, flags ...string) Cluster {
	t.Helper()
	nodes, err := localcluster.New(binary, t.TempDir(), size, flags...)
	Must(t, err)
	t.Cleanup(func() {
		for _, p := range nodes.Processes() {
			_ = p.Kill() // the test may have killed it
			if t.Failed() {
				PrintLog(t, p)
			}
		}
	})
	return Cluster{nodes}
}

// Start starts size nodes of the binary under test, and waits until they are healthy.
func Start(t testing.TB, size int, flags ...string) Cluster {
	t.Helper()
	c := New(t, Binary(t), size, flags...)
	Must(t, c.Form(t.Context()))
	return c
}

// Leader returns the index of the leader, according to the first running node.
func (c Cluster) Leader() (int, error) {
	first := slices.IndexFunc(c.Processes(), (*localcluster.Process).Running)
	var status native.ClusterStatus
	_, text, err := Request(&http.Client{Timeout: 2 * time.Minute}, http.MethodGet, "http://"+c.HTTP()[first]+"/v1/cluster", "")
	if err == nil {
		err = json.Unmarshal(text, &status)
	}
	for i, p := range c.Processes() {
		if p.Name == status.Leader && p.Running() {
			return i, nil
		}
	}
	return 0, errors.Join(err, errors.New("there is no leader"))
}

// API returns a client of the management API at the addresses, for the user guest.
func API(t testing.TB, retryFor time.Duration, addresses ...string) *adminapi.Client {
	config := adminapi.Config{User: "guest", Password: "guest", RetryFor: retryFor}
	for _, address := range addresses {
		config.URLs = append(config.URLs, "http://"+address)
	}
	api, err := adminapi.New(config)
	Must(t, err)
	return api
}

// PrintLog adds the end of a process's output to the test's log.
func PrintLog(t testing.TB, p *localcluster.Process) {
	const maxBytes = 200 << 10
	log, _ := os.ReadFile(p.Log())
	t.Logf("log of %s:\n%s", p.Name, log[max(0, len(log)-maxBytes):])
}
