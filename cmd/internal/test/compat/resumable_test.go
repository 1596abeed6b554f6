package compat

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/fsm"
)

// This file writes and checks the state that feature level 5 adds.

// resumedQueue is the exclusive queue of the resumable connection, in the virtual host "/".
const resumedQueue = "resumed"

// writeResumable leaves a resumable AMQP connection open on w. Only a cluster of several members
// has such connections, so the node peer joins, leads for a moment and is removed again.
func writeResumable(t *testing.T, binary string, w *writer, peer string) {
	p := w.join(binary, peer)
	defer localcluster.Stop(p)
	leadWith := func(node string) {
		await(t, node+" to take over", func() bool {
			if p.Ended() {
				t.Fatal(p.ExitError())
			}
			// The writer's log has the reason for a refusal.
			return exec.Command(binary, "cluster", "transfer-leader", node, "--servers", w.endpoint.native).Run() == nil
		})
	}
	leadWith(peer) // succeeds once the peer is a voter

	conn, err := amqp.Dial("amqp://guest:guest@" + w.endpoint.amqp + "/")
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() }) // after the node was killed
	ch, err := conn.Channel()
	check(t, err)
	_, err = ch.QueueDeclare(resumedQueue, false, false, true, false, nil)
	check(t, err)
	check(t, ch.Confirm(false))
	publish := func() {
		confirm, err := ch.PublishWithDeferredConfirm("", resumedQueue, false, false, amqp.Publishing{})
		check(t, err)
		if !confirm.Wait() {
			t.Fatal("a publish of the resumable connection was not confirmed")
		}
	}
	publish()
	leadWith("n1")
	publish()
	if out, err := exec.Command(binary, "cluster", "remove", peer, "--force", "--servers", w.endpoint.native).CombinedOutput(); err != nil {
		t.Fatalf("warren cluster remove: %v\n%s", err, out)
	}
	publish()
}

// join starts another node that joins w's cluster.
func (w *writer) join(binary, id string) *localcluster.Process {
	own := w.nodes.Processes()[0].Args
	dir := w.t.TempDir()
	p := &localcluster.Process{Name: id, Path: binary, Dir: dir, Args: []string{"serve", "--node-id", id,
		"--data-dir", filepath.Join(dir, "data"), "--join", own[slices.Index(own, "--join")+1],
		"--bootstrap-expect", "3", "--min-disk-free", "0", "--disk-timeout", "1m"}}
	listeners := []string{"native", "amqp", "http", "raft", "gossip"}
	addresses, err := loopback.Addresses(len(listeners))
	check(w.t, err)
	for i, name := range listeners {
		p.Args = append(p.Args, "--"+name+"-addr", addresses[i])
	}
	check(w.t, p.Start())
	return p
}

// checkResumableAtCrash checks the session record and its queue, which a cold start removes.
func checkResumableAtCrash(t *testing.T, m *fsm.Machine) {
	if m.FeatureLevel() < fsm.LevelSessions {
		return
	}
	vhost, _ := m.Vhost("/")
	q, _ := m.Queue(vhost.Number, resumedQueue)
	late, _ := m.Vhost(lateVhost)
	connected, _ := m.MQTTSession(late.Number, willClient)
	records := slices.DeleteFunc(m.SessionRecords(), func(r fsm.SessionRecord) bool {
		return r.Session == connected.Owner || r.Holder == ""
	})
	if len(records) != 1 || records[0].Session != q.Owner || q.Messages != 3 {
		t.Errorf("after replay the records are %+v, want only the owner of a queue with 3 messages: %+v", records, q)
	}
}

// stepCounter counts the operations that Steps commands report.
type stepCounter struct{ operations uint32 }

func (c *stepCounter) Applied(a fsm.Applied) bool {
	for _, step := range a.Steps {
		c.operations += step.Count
	}
	return false
}

// TestLogsHoldSteps applies the complete logs to a bare state machine, because Steps commands leave
// no trace in the state.
func TestLogsHoldSteps(t *testing.T) {
	logOnly := variants[len(variants)-1]
	archives, err := filepath.Glob(logOnly.path("*"))
	check(t, err)
	for _, archive := range archives {
		root, _ := readFixture(t, filepath.Base(filepath.Dir(archive)), logOnly)
		log, err := logstore.Open(logstore.Options{Dir: filepath.Join(root, dataDir, "log"), Made: true})
		check(t, err)
		last, err := log.LastIndex()
		check(t, err)
		var steps stepCounter
		m := fsm.New(fsm.Options{Observer: &steps})
		for index := uint64(1); index <= last; index++ {
			var entry raft.Log
			check(t, log.GetLog(index, &entry))
			if entry.Type == raft.LogCommand {
				_, err := m.Apply(entry.Index, entry.Term, entry.Data)
				check(t, err)
			}
		}
		check(t, log.Close())
		if (steps.operations > 0) != (m.FeatureLevel() >= fsm.LevelSessions) {
			t.Errorf("%s reports %d operations at feature level %d", archive, steps.operations, m.FeatureLevel())
		}
	}
}
