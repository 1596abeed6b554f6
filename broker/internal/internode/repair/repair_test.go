package repair

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// exportingNode is a Node whose peers all send the state of one machine.
type exportingNode struct {
	Node
	machine  *fsm.Machine
	attempts int
}

func (s *exportingNode) DialStream(_ context.Context, _ string, kind cluster.StreamKind) (net.Conn, error) {
	if kind != streamExport {
		return nil, net.ErrClosed
	}
	s.attempts++
	here, there := net.Pipe()
	go func() {
		defer there.Close()
		_, _ = s.machine.Export(there)
	}()
	return here, nil
}

// A node without disk space for a peer's state backs off, and stops doing so after a successful
// repair.
func TestRepairBacksOffWithoutDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := uint64(0)
		other := fsm.New(fsm.Options{})
		m := fsm.New(fsm.Options{Files: vfs.NewMem(), Dir: "/messages",
			Free: func() (uint64, error) { return free, nil }})
		defer m.Close()
		var batch fsm.Batch
		batch.Begin(1, 1, 1, 0)
		batch.Append(fsm.PutQueue{Vhost: 1, Name: "q", Durable: true})
		batch.Append(fsm.Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0}, Body: []byte("body")})
		if _, err := other.Apply(1, 1, batch.Finish()); err != nil {
			t.Fatal(err)
		}
		node := &exportingNode{machine: other}
		r := New(slog.New(slog.DiscardHandler))
		r.node, r.machine = node, m
		tryFor := func(d time.Duration) (attempts int) {
			before := node.attempts
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(checkInterval) {
				r.repair(t.Context(), []string{"a", "b"})
			}
			return node.attempts - before
		}
		if attempts := tryFor(15 * time.Minute); attempts != 4 { // after 0, 1, 3 and 7 minutes
			t.Errorf("got %d attempts in 15 minutes, want 4", attempts)
		}
		free = 1 << 20
		if attempts := tryFor(time.Minute); attempts != int(time.Minute/checkInterval) {
			t.Errorf("got %d attempts in a minute with free space, want one per check", attempts)
		}
	})
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestAwaitReturnsAfterCheckOrTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(slog.New(slog.DiscardHandler))
		r.machine = fsm.New(fsm.Options{})
		began := time.Now()
		if ok := r.Await(t.Context()); ok || time.Since(began) != awaitTimeout {
			t.Errorf("without Run: got %v after %v, want false after %v", ok, time.Since(began), awaitTimeout)
		}
		go r.Run(t.Context())
		if !r.Await(t.Context()) {
			t.Error("with Run: got false, want true")
		}
	})
}

func TestNonVotersDoNotMakeAMajority(t *testing.T) {
	voters := []string{"a", "b", "c"}
	if isMajority([]string{"a", "joining"}, voters) || !isMajority([]string{"a", "c"}, voters) {
		t.Error("a majority must consist of two of the three voters")
	}
}

// An export holds a snapshot, so it must end when the receiver stops reading.
func TestExportEndsWhenTheReceiverHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(slog.New(slog.DiscardHandler))
		r.machine = fsm.New(fsm.Options{})
		here, there := net.Pipe()
		defer there.Close()
		began := time.Now()
		r.serveExport(cluster.Member{}, here)
		if took := time.Since(began); took != idleTimeout {
			t.Errorf("the export ended after %v, want %v", took, idleTimeout)
		}
	})
}
