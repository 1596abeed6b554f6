package broker

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// upgradedNode is a testNode whose only member allows the newest feature level.
type upgradedNode struct{ *testNode }

func (upgradedNode) Status(context.Context) []cluster.MemberStatus {
	return []cluster.MemberStatus{{Member: cluster.Member{Server: "n1"}, Reachable: true, MaxFeatureLevel: fsm.MaxFeatureLevel()}}
}

func startTarget(t *testing.T, c Config) *testNode {
	return startNodeAs(t, c, func(a *testNode) Node { return upgradedNode{a} })
}

// exportWithMessages returns the export of a cluster at level 0 whose queue "q" has the bodies.
func exportWithMessages(t *testing.T, bodies ...string) []byte {
	source := startNode(t, Config{})
	w := source.connect()
	w.declare(Queue{Name: "q", Durable: true})
	w.publish("q", bodies...)
	var b bytes.Buffer
	_, err := source.machine.Export(&b)
	check(t, err)
	return b.Bytes()
}

func (a *testNode) restore(ctx context.Context, r io.Reader) error {
	_, err := a.broker.Restore(ctx, auth.Embedded(""), Client{}, r)
	return err
}

// beginRestore starts a restore that has received all of export but no io.EOF.
func (a *testNode) beginRestore(ctx context.Context, export []byte) (upload *io.PipeWriter, result <-chan error) {
	r, upload := io.Pipe()
	done := make(chan error, 1)
	go func() { done <- a.restore(ctx, io.MultiReader(bytes.NewReader(export), r)) }()
	synctest.Wait()
	return upload, done
}

// wantRestores checks that the node serves clients, is empty and can restore the export.
func (a *testNode) wantRestores(export []byte, firstBody string) {
	a.t.Helper()
	eventually(a.t, "clients are served", func() bool {
		_, err := a.broker.InspectAs(testContext(a.t), auth.Embedded(""))
		return err == nil
	})
	check(a.t, a.restore(testContext(a.t), bytes.NewReader(export)))
	w := a.connect()
	w.consume(w.channel(1), Consumer{Queue: "q"})
	w.next("", firstBody)
}

func TestRestoreClosesAndRefusesClientsUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		export, a := exportWithMessages(t, "one", "two"), startTarget(t, Config{})
		before := a.connect()
		upload, result := a.beginRestore(t.Context(), export)
		<-before.session.Ended()
		if reason := before.session.Reason(); reason != restoringText {
			t.Errorf("the session ended with %q", reason)
		}
		_, err := a.broker.Open(Client{}, "/", before)
		wantError(t, err, Overloaded, restoringText)
		_, err = a.broker.InspectAs(t.Context(), auth.Embedded(""))
		wantError(t, err, Overloaded, restoringText)
		_, err = a.broker.ImportAs(t.Context(), auth.Embedded(""), Client{})
		wantError(t, err, Overloaded, restoringText)
		wantError(t, a.restore(t.Context(), bytes.NewReader(export)), fsm.PreconditionFailed, restoringText)
		if totals := a.machine.Totals(); totals.Queues != 0 || !a.broker.Where().Serving {
			t.Errorf("before the end of the upload: %+v, %+v", totals, a.broker.Where())
		}

		upload.Close()
		check(t, <-result)
		w := a.connect()
		w.consume(w.channel(1), Consumer{Queue: "q"})
		w.next("", "one")
		w.next("", "two")
		wantError(t, a.restore(t.Context(), bytes.NewReader(export)), fsm.PreconditionFailed, "not empty (queues: 1)")
		w.publish("q", "the refusal closed no connection")
	})
}

func TestFailedRestoreCanBeRepeated(t *testing.T) {
	failure := errors.New("the upload failed")
	for name, fail := range map[string]func(*testing.T, *testNode, []byte){
		"truncated": func(t *testing.T, a *testNode, export []byte) {
			wantError(t, a.restore(t.Context(), bytes.NewReader(export[:len(export)-1])), fsm.PreconditionFailed, "corrupt")
		},
		"newer": func(t *testing.T, a *testNode, export []byte) {
			export = bytes.Clone(export)
			export[7] = 15
			wantError(t, a.restore(t.Context(), bytes.NewReader(export)), fsm.PreconditionFailed, "newer release")
		},
		"error in place of EOF": func(t *testing.T, a *testNode, export []byte) {
			if err := a.restore(t.Context(), io.MultiReader(bytes.NewReader(export), iotest.ErrReader(failure))); !errors.Is(err, failure) {
				t.Errorf("got %v", err)
			}
		},
		"stalled": func(t *testing.T, a *testNode, export []byte) {
			upload, result := a.beginRestore(t.Context(), export)
			<-time.After(restoreStallLimit + time.Second)
			a.connect() // although the Read is still blocked
			upload.Close()
			wantError(t, <-result, fsm.PreconditionFailed, "no data arrived")
		},
		"cancelled": func(t *testing.T, a *testNode, export []byte) {
			ctx, cancel := context.WithCancelCause(t.Context())
			upload, result := a.beginRestore(ctx, export)
			cancel(failure)
			upload.Close()
			if err := <-result; err != failure {
				t.Errorf("got %v", err)
			}
		},
		"leadership lost": func(t *testing.T, a *testNode, export []byte) {
			upload, result := a.beginRestore(t.Context(), export)
			a.broker.current.Load().fail(failure)
			synctest.Wait()
			upload.Close()
			wantError(t, <-result, NoLeader, "repeat it")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				export, a := exportWithMessages(t, "one"), startTarget(t, Config{})
				fail(t, a, export)
				a.wantRestores(export, "one")
			})
		})
	}
}

func TestRestoreObeysAlarms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free, used atomic.Uint64
		body := strings.Repeat("b", 1000)
		export := exportWithMessages(t, body)
		a := startTarget(t, Config{Watermarks: Watermarks{MemoryUsed: used.Load, MaxMemory: 1 << 20,
			DiskFree: func() (uint64, error) { return free.Load(), nil }, MinDiskFree: 1 << 20}})
		free.Store(1<<20 + 500)
		wantError(t, a.restore(t.Context(), bytes.NewReader(export)), fsm.PreconditionFailed, "enlarge the disks")

		free.Store(1 << 30)
		used.Store(2 << 20)
		eventually(t, "the memory alarm", func() bool { return a.broker.ShortOf() == "low on memory" })
		wantError(t, a.restore(t.Context(), bytes.NewReader(export)), fsm.PreconditionFailed, "MiB of memory")

		upload, result := a.beginRestore(t.Context(), export)
		upload.Close()
		<-time.After(restoreStallLimit / 2)
		if memory, _ := a.machine.Bodies(); memory != 0 {
			t.Errorf("%d bytes were restored during an alarm", memory)
		}
		used.Store(0)
		check(t, <-result)
	})
}

func TestRestoreNeedsTheFeatureLevel(t *testing.T) {
	wantError(t, startNode(t, Config{}).broker.CheckRestore(auth.Embedded(""), Client{}), fsm.PreconditionFailed, "upgrade every node")
}
