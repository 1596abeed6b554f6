package chaos

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	raft "github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cmd/internal/chaos/clients"
)

func TestAHookKnowsItsNode(t *testing.T) {
	h := hooked{Target: Target{URLs: []string{"amqp://u:p@one:5672/", "amqp://u:p@two:5672/"}}}
	if err := h.run(t.Context(), "test {node}-{host} = 2-two", 1); err != nil {
		t.Error(err)
	}
	if err := h.run(t.Context(), "echo why; exit 1", 1); err == nil || !strings.Contains(err.Error(), "why") {
		t.Errorf("of a hook that failed is heard: %v", err)
	}
}

// TestWhatAHookBeganIsUndone also when it said that it had failed.
func TestWhatAHookBeganIsUndone(t *testing.T) {
	undone := filepath.Join(t.TempDir(), "undone")
	h := hooked{Target: Target{URLs: []string{"amqp://one/"}, Hooks: Hooks{Cut: "exit 3", Heal: "touch " + undone}}}
	err := h.faults()[0].do(t.Context(), 0)
	if _, gone := os.Stat(undone); err == nil || gone != nil {
		t.Errorf("%v; undone: %v", err, gone)
	}
}

// target starts a broker and returns where it serves AMQP.
func target(t *testing.T) (address string) {
	node, err := server.New(server.Config{AMQPAddr: "127.0.0.1:0", Cluster: raft.Config{DataDir: t.TempDir(), DiskTimeout: time.Minute, BootstrapExpect: 1,
		RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- node.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return node.AMQPAddr()
}

// TestAMistakenTargetIsToldAtOnce, for it does not get better by waiting.
func TestAMistakenTargetIsToldAtOnce(t *testing.T) {
	address := target(t)
	for url, want := range map[string]string{"amqp://guest:wrong@" + address + "/": "password not allowed", "http://guest:guest@" + address + "/": "scheme"} {
		began := time.Now()
		_, err := runAgainst(t.Context(), Options{Rate: 1, Target: &Target{URLs: []string{url}}, Log: io.Discard})
		if err == nil || !strings.Contains(err.Error(), want) || time.Since(began) > startWithin/2 {
			t.Errorf("%s: after %v: %v", url, time.Since(began), err)
		}
	}
}

// TestNobodyWaitsForATargetAfterAnInterrupt although it does not serve.
func TestNobodyWaitsForATargetAfterAnInterrupt(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0") // and nobody answers
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	r := against(Options{Rate: 1, Target: &Target{URLs: []string{"amqp://" + l.Addr().String() + "/"}}, Log: io.Discard})
	h := &hooked{nemesis: r.nemesis([]string{"node 1"}, nil), Target: *r.Target}
	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		if c, err := l.Accept(); err == nil { // now it waits
			defer c.Close()
			interrupt()
			_, _ = io.Copy(io.Discard, c)
		}
	}()
	if began, err := time.Now(), h.everybodyServes(ctx); err == nil || time.Since(began) > startWithin/2 {
		t.Errorf("after %v: %v", time.Since(began), err)
	}
}

// TestARunAgainstATargetLeavesItsHistory in the folder that was named.
func TestARunAgainstATargetLeavesItsHistory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "out")
	report, err := runAgainst(t.Context(), Options{Duration: 100 * time.Millisecond, Rate: 1000, Dir: dir, Log: io.Discard,
		Target: &Target{URLs: []string{"amqp://guest:guest@" + target(t) + "/"}}})
	if err != nil || len(report.Violations) > 0 {
		t.Fatalf("%v; found %q", err, report.Violations)
	}
	if history, err := os.ReadFile(filepath.Join(dir, "history")); err != nil || !strings.Contains(string(history), "is confirmed") {
		t.Errorf("%v; the history has %d bytes", err, len(history))
	}
}

// lossy is a protocol whose first session has lost its connection.
type lossy struct {
	clients.Protocol
	opened int
}

type lossySession struct {
	clients.Session
	lost bool
}

func (p *lossy) Open(context.Context, string, func(*clients.Delivery, clients.Settling)) (clients.Session, error) {
	p.opened++
	return lossySession{lost: p.opened == 1}, nil
}

func (lossySession) Close(context.Context) {}

func (s lossySession) DeclareQueue(context.Context, clients.Queue) (int, bool, error) {
	return 0, !s.lost, nil
}

// TestTheDrainSurvivesALostConnection: over AMQP a session does not go on over the next one.
func TestTheDrainSurvivesALostConnection(t *testing.T) {
	r := newRun(Options{Rate: 1, Log: io.Discard})
	r.protocols = []clients.Protocol{&lossy{}}
	ctx, cancel := context.WithTimeout(t.Context(), drainWithin/2)
	defer cancel()
	if err := r.drained(ctx); err != nil {
		t.Error(err)
	}
}
