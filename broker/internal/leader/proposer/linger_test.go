package proposer

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// startProposer returns a manual node, a proposer that runs until the test ends, and a
// submission queue. The test completes entries by calling Applied.
func startProposer(t *testing.T, o Options) (*manualNode, *Proposer, *Queue) {
	node := &manualNode{entries: make(chan func(error), 10)}
	o.Node = node
	p := newTestProposer(o)
	t.Cleanup(p.Close)
	go p.Run()
	go p.DeliverResults()
	return node, p, p.NewQueue()
}

// Acknowledgements alone are delayed, but they are proposed immediately when a publish follows or a
// caller waits for them.
func TestAcknowledgementsLinger(t *testing.T) {
	for _, c := range []struct {
		name string
		then func(*Queue)
		wait time.Duration
	}{
		{"alone", func(*Queue) {}, maxLinger},
		{"with a publish", func(q *Queue) {
			_ = q.Submit(t.Context(), true, Submission{Publish: fsm.Publish{Vhost: 1}, Size: 64})
		}, 0},
		{"before a leadership transfer", func(q *Queue) { go q.proposer.Pause(context.Background()) }, 0},
		{"awaited", func(q *Queue) { go func() { _ = q.Wait(context.Background()) }() }, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node, _, q := startProposer(t, Options{})
				s := &fixedSettlement{kind: fsm.Acknowledge}
				prepare := func() fsm.Command { return &fsm.Settle{Kind: fsm.Acknowledge} }
				check(t, q.Submit(t.Context(), true, Submission{Settlement: s, Prepare: prepare}))
				began := time.Now()
				synctest.Wait()
				c.then(q)
				<-node.entries
				if took := time.Since(began); took != c.wait {
					t.Errorf("the entry was proposed after %v, want %v", took, c.wait)
				}
			})
		})
	}
}

// Publishes are delayed while their client has fewer unconfirmed publishes than its recent maximum.
// At the maximum they are proposed immediately, because the client may be waiting for confirms.
func TestPipelinedPublishesLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, p, q := startProposer(t, Options{})
		entries := uint64(0)
		// after submits publishes and returns the time until an entry was proposed.
		after := func(publishes int) time.Duration {
			began := time.Now()
			for range publishes {
				check(t, q.Submit(t.Context(), true, Submission{Publish: fsm.Publish{Vhost: 1}, Size: 64}))
			}
			<-node.entries
			return time.Since(began)
		}
		apply := func() {
			entries++
			if !p.Applied(fsm.Applied{Term: 1, Number: entries}) {
				t.Fatalf("entry %d was not in flight", entries)
			}
			synctest.Wait()
		}
		expect := func(what string, got, want time.Duration) {
			t.Helper()
			if got != want {
				t.Errorf("%s: the entry was proposed after %v, want %v", what, got, want)
			}
			apply()
		}
		for range 3 {
			expect("synchronous publisher", after(1), 0)
		}
		check(t, q.Submit(t.Context(), true, Submission{Publish: fsm.Publish{Vhost: 1}, Size: 64}))
		<-node.entries
		for range 2 {
			check(t, q.Submit(t.Context(), true, Submission{Publish: fsm.Publish{Vhost: 1}, Size: 64}))
		}
		apply()
		<-node.entries
		apply()
		expect("the first of three", after(1), publishLinger)
		call, err := amqp091.AppendProperties(nil, &amqp091.Properties{ReplyTo: "r"})
		check(t, err)
		check(t, q.Submit(t.Context(), true, Submission{Publish: fsm.Publish{Vhost: 1, Properties: call}, Size: 64}))
		expect("RPC request", after(0), 0)
		expect("three of three", after(3), 0)
		time.Sleep(publishLinger)
		expect("after an idle period", after(1), 0)
		time.Sleep(activityWindow)
		for range 3 {
			expect("synchronous publisher again", after(1), 0)
		}
	})
}

// A full entry is proposed while the previous one is still in flight, except when messages are
// being consumed.
func TestFullEntriesOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, p, q := startProposer(t, Options{EntryBytes: 1000})
		expect := func(what string, entries int) {
			t.Helper()
			synctest.Wait()
			if got := len(node.entries); got != entries {
				t.Errorf("%s: got %d proposed entries, want %d", what, got, entries)
			}
		}
		publish := func() {
			check(t, q.Submit(t.Context(), true, Submission{Publish: fsm.Publish{Vhost: 1}, Size: 600}))
			synctest.Wait()
		}
		publish()
		expect("the first publish", 1)
		publish()
		expect("one publish queued", 1)
		publish()
		expect("two publishes queued", 2)
		for range 5 {
			publish()
		}
		expect("more than two entries queued", maxProposals)
		if p.Applied(fsm.Applied{Term: 1, Number: 2}) {
			t.Error("an entry was accepted although its predecessor was not applied")
		}
		for n := range uint64(2) {
			p.Applied(fsm.Applied{Term: 1, Number: n + 1})
		}
		expect("both entries applied", 2*maxProposals)
		settle := func() fsm.Command { return &fsm.Settle{Kind: fsm.Acknowledge} }
		check(t, q.Submit(t.Context(), true,
			Submission{Settlement: &fixedSettlement{kind: fsm.Acknowledge}, Prepare: settle, Size: 8}))
		for n := range uint64(2) {
			p.Applied(fsm.Applied{Term: 1, Number: n + 3})
		}
		expect("messages are consumed", 2*maxProposals+1)
	})
}

func TestEntriesOfLargeMessagesOverlapWhileConsuming(t *testing.T) {
	for size, want := range map[int]int{largeCommandBytes / 2: 1, 4 * largeCommandBytes: 2} {
		synctest.Test(t, func(t *testing.T) {
			node, _, q := startProposer(t, Options{EntryBytes: 2 * size})
			settle := func() fsm.Command { return &fsm.Settle{Kind: fsm.Acknowledge} }
			check(t, q.Submit(t.Context(), true,
				Submission{Settlement: &fixedSettlement{kind: fsm.Acknowledge}, Prepare: settle, Size: 8}))
			for range 4 {
				check(t, q.Submit(t.Context(), true, Submission{Publish: fsm.Publish{Vhost: 1}, Size: size}))
				synctest.Wait()
			}
			if got := len(node.entries); got != want {
				t.Errorf("messages of %d bytes: got %d proposed entries, want %d", size, got, want)
			}
		})
	}
}
