package chaos

import (
	"context"
	"errors"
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
	"github.com/warrenmq/warren/cmd/internal/chaos/conditions"
	"github.com/warrenmq/warren/cmd/internal/chaos/network"
	"github.com/warrenmq/warren/cmd/internal/localcluster"
)

// dummies are a cluster whose nodes are shell commands.
func dummies(t *testing.T, commands ...string) *cluster {
	net, err := network.Open(len(commands), true)
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{net: net, web: http.DefaultClient}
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

func becomes(t *testing.T, what string, true func() bool) {
	t.Helper()
	if err := await(t.Context(), time.Minute, what, func(context.Context) error {
		if !true() {
			return errors.New("not yet")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// TestANodeThatDoesNotStopInOrderIsFound at the end of a run.
func TestANodeThatDoesNotStopInOrderIsFound(t *testing.T) {
	c := dummies(t, "exec sleep 60", "trap 'exit 3' TERM; touch listens; while :; do sleep 0.01; done", "exit 5")
	becomes(t, "one listens to signals", func() bool { _, err := os.Stat(c.nodes[1].Dir + "/listens"); return err == nil })
	becomes(t, "one ends", c.nodes[2].Ended)
	r := newRun(Options{Rate: 1, Log: io.Discard})
	r.cluster = c
	if found := strings.Join(r.finding().Violations, ""); !strings.Contains(found, "status 3") || !strings.Contains(found, "ended by itself") || strings.Contains(found, "status 0") {
		t.Errorf("found %q", found)
	}
}

// TestStatesThatDifferedAreFound although a node has taken the others' state since.
func TestStatesThatDifferedAreFound(t *testing.T) {
	c := dummies(t, "exec sleep 60", "exec sleep 60")
	log, err := os.OpenFile(c.nodes[1].Log(), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	says := slog.New(slog.NewTextHandler(log, nil))
	says.Error("could not fetch the state", "error", "the clusters differ")
	says.Error("this node's state differs from the majority's; taking theirs", "index", 7)
	r := newRun(Options{Rate: 1, Log: io.Discard})
	r.cluster = c
	if found := r.finding().Violations; len(found) != 1 || !strings.Contains(found[0], "taking theirs") || !strings.Contains(found[0], "index=7") {
		t.Errorf("found %q", found)
	}
}

// TestANodeThatEndedBetweenTwoFaultsIsFound: the next fault meets a process that is not there any more.
func TestANodeThatEndedBetweenTwoFaultsIsFound(t *testing.T) {
	c := dummies(t, "exec sleep 60", "exec sleep 60", "exec sleep 60")
	over, cancel := context.WithCancel(t.Context()) // nothing lasts
	cancel()
	for _, what := range []string{"kill", "pause", "restart", "partition", "failing disk"} {
		h := &harm{cluster: c, history: history.New(), work: &workload{rate: 1}, nemesis: &nemesis{rand: rand.New(rand.NewPCG(1, 1)), say: t.Logf, nodes: c.names()}}
		if err := c.nodes[0].Signal(syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		becomes(t, "it ends", c.nodes[0].Ended)
		var err error
		for _, f := range h.faults() {
			if f.name == what {
				err = f.do(over, 0)
			}
		}
		found, _ := h.history.Finish(nil)
		if err != nil || len(found) != 1 || !strings.Contains(found[0], "ended") || !c.nodes[0].Running() || c.nodes[0].Ended() {
			t.Errorf("%s: %v; found %q", what, err, found)
		}
	}
}
