package chaos

import (
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/conditions"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/network"
)

// shellCluster starts a cluster whose nodes are shell commands.
func shellCluster(t *testing.T, commands ...string) *cluster {
	net, err := network.Open(len(commands), true)
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{net: net, httpClient: http.DefaultClient}
	t.Cleanup(func() { _ = c.close(false) })
	for i, command := range commands {
		dir := t.TempDir()
		c.nodes = append(c.nodes, &node{Process: localcluster.Process{Name: "node", Path: "sh", Args: []string{"-c", command}, Dir: dir}, conditions: conditions.File(dir + "/conditions")})
		if err := c.start(i); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

var eventually = proctest.Poller{Timeout: time.Minute, Interval: pollInterval}.Await

// The final shutdown reports nodes that exit with an error or have already exited.
func TestUncleanShutdownIsAViolation(t *testing.T) {
	c := shellCluster(t, "exec sleep 60", "trap 'exit 3' TERM; touch listens; while :; do sleep 0.01; done", "exit 5")
	eventually(t, "the signal handler to be installed", func() bool { _, err := os.Stat(c.nodes[1].Dir + "/listens"); return err == nil })
	eventually(t, "the third node to exit", c.nodes[2].Ended)
	r := newRun(Options{Rate: 1, Log: io.Discard})
	r.cluster = c
	if found := strings.Join(r.finish().Violations, ""); !strings.Contains(found, "status 3") || !strings.Contains(found, "had already exited") || strings.Contains(found, "status 0") {
		t.Errorf("got violations %q", found)
	}
}

// A logged divergence is a violation even if the node has repaired its state since.
func TestLoggedDivergenceIsAViolation(t *testing.T) {
	c := shellCluster(t, "exec sleep 60", "exec sleep 60")
	log, err := os.OpenFile(c.nodes[1].Log(), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	logger := slog.New(slog.NewTextHandler(log, nil))
	logger.Error("failed to fetch the state", "error", "the clusters differ")
	logger.Error("state differs from the majority; replacing it", "index", 7)
	r := newRun(Options{Rate: 1, Log: io.Discard})
	r.cluster = c
	if found := r.finish().Violations; len(found) != 1 || !strings.Contains(found[0], "replacing it") || !strings.Contains(found[0], "index=7") {
		t.Errorf("got violations %q, want only the divergence", found)
	}
}

// A node that crashed between two faults is reported once and restarted, whichever fault comes
// next.
func TestCrashBetweenFaultsIsAViolation(t *testing.T) {
	c := shellCluster(t, "exec sleep 60", "exec sleep 60", "exec sleep 60")
	cancelled, cancel := context.WithCancel(t.Context()) // cancelled, so that faults end immediately
	cancel()
	for _, what := range []string{"kill", "pause", "restart", "partition", "failing disk"} {
		inj := &injector{cluster: c, history: history.New(), workload: &workload{rate: 1}, nemesis: &nemesis{rand: rand.New(rand.NewPCG(1, 1)), logf: t.Logf, nodes: c.names()}}
		if err := c.nodes[0].Signal(syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the node to exit", c.nodes[0].Ended)
		var err error
		for _, f := range inj.faults() {
			if f.name == what {
				err = f.inject(cancelled, 0)
			}
		}
		found, _ := inj.history.Finish(nil)
		if err != nil || len(found) != 1 || !strings.Contains(found[0], "exited") || !c.nodes[0].Running() || c.nodes[0].Ended() {
			t.Errorf("%s: got error %v and violations %q", what, err, found)
		}
	}
}
