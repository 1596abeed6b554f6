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
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

func TestHookExpandsPlaceholders(t *testing.T) {
	inj := hookInjector{Target: Target{URLs: []string{"amqp://u:p@one:5672/", "amqp://u:p@two:5672/"}}}
	if err := inj.run(t.Context(), "test {node}-{host} = 2-two", 1); err != nil {
		t.Error(err)
	}
	if err := inj.run(t.Context(), "echo why; exit 1", 1); err == nil || !strings.Contains(err.Error(), "why") {
		t.Errorf("got %v, want an error that contains the hook's output", err)
	}
}

// The command that undoes a fault runs even if the command that injects it failed.
func TestFailedHookIsUndone(t *testing.T) {
	undone := filepath.Join(t.TempDir(), "undone")
	inj := hookInjector{Target: Target{URLs: []string{"amqp://one/"}, Hooks: Hooks{Cut: "exit 3", Heal: "touch " + undone}}}
	err := inj.faults()[0].inject(t.Context(), 0)
	if _, statErr := os.Stat(undone); err == nil || statErr != nil {
		t.Errorf("got hook error %v and Stat error %v; want a failed cut and a heal", err, statErr)
	}
}

// startTarget starts a broker and returns its AMQP address.
func startTarget(t *testing.T) (address string) {
	node, err := server.New(server.Config{AMQPAddr: "127.0.0.1:0", Cluster: raft.Config{DataDir: t.TempDir(), DiskTimeout: time.Minute, BootstrapExpect: 1,
		RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"}})
	proctest.Must(t, err)
	proctest.Serve(t, node.Run)
	return node.AMQPAddr()
}

// A wrong password or URL scheme fails the run without waiting for startTimeout.
func TestInvalidTargetFailsImmediately(t *testing.T) {
	address := startTarget(t)
	for url, want := range map[string]string{"amqp://guest:wrong@" + address + "/": "password not allowed", "http://guest:guest@" + address + "/": "scheme"} {
		began := time.Now()
		_, err := runTarget(t.Context(), Options{Rate: 1, Target: &Target{URLs: []string{url}}, Log: io.Discard})
		if err == nil || !strings.Contains(err.Error(), want) || time.Since(began) > startTimeout/2 {
			t.Errorf("%s: after %v: %v", url, time.Since(began), err)
		}
	}
}

// An interrupt ends the wait for a target that does not accept clients.
func TestInterruptEndsWaitForTarget(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections but never replies
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	r := newTargetRun(Options{Rate: 1, Target: &Target{URLs: []string{"amqp://" + l.Addr().String() + "/"}}, Log: io.Discard})
	inj := &hookInjector{nemesis: r.newNemesis([]string{"node 1"}, nil), Target: *r.Target}
	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		if c, err := l.Accept(); err == nil { // the client is now waiting for the handshake
			defer c.Close()
			interrupt()
			_, _ = io.Copy(io.Discard, c)
		}
	}()
	if began, err := time.Now(), inj.awaitAllServing(ctx); err == nil || time.Since(began) > startTimeout/2 {
		t.Errorf("after %v: %v", time.Since(began), err)
	}
}

// A run against a target writes its history to Options.Dir.
func TestTargetRunWritesHistory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "out")
	report, err := runTarget(t.Context(), Options{Duration: 100 * time.Millisecond, Rate: 1000, Dir: dir, Log: io.Discard,
		Target: &Target{URLs: []string{"amqp://guest:guest@" + startTarget(t) + "/"}}})
	if err != nil || len(report.Violations) > 0 {
		t.Fatalf("got error %v and violations %q", err, report.Violations)
	}
	if history, err := os.ReadFile(filepath.Join(dir, "history")); err != nil || !strings.Contains(string(history), "is confirmed") {
		t.Errorf("%v; the history has %d bytes", err, len(history))
	}
}

// lossy is a Protocol whose first session has lost its connection.
type lossy struct {
	clients.Protocol
	opened int
}

type lossySession struct {
	clients.Session
	lost bool
}

func (p *lossy) Open(context.Context, string, func(*clients.Delivery, clients.Disposition)) (clients.Session, error) {
	p.opened++
	return lossySession{lost: p.opened == 1}, nil
}

func (lossySession) Close(context.Context) {}

func (s lossySession) DeclareQueue(context.Context, clients.Queue) (int, bool, error) {
	return 0, !s.lost, nil
}

// An AMQP session ends with its connection, so awaitDrained has to open a new one.
func TestDrainSurvivesLostConnection(t *testing.T) {
	r := newRun(Options{Rate: 1, Log: io.Discard})
	r.protocols = []clients.Protocol{&lossy{}}
	ctx, cancel := context.WithTimeout(t.Context(), drainTimeout/2)
	defer cancel()
	if err := r.awaitDrained(ctx); err != nil {
		t.Error(err)
	}
}
