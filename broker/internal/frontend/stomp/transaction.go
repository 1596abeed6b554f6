package stomp

import (
	"cmp"
	"context"
	"strings"

	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
	"github.com/warrenmq/warren/fsm"
)

// maxTransactions limits the open transactions of a connection.
const maxTransactions = 64

// transaction belongs to the reader until its COMMIT, and then to the channel's worker.
type transaction struct {
	*frontend.Transaction
	settled []settlement
	queues  map[string]bool // that its messages are for; true if the commit needs the queue
	failure string          // why one of its frames was refused, or ""
	missed  string          // a queue that was deleted just before the commit, or ""
}

// findTransaction returns the transaction that a frame names, or nil if it names none.
func (n *connection) findTransaction(f *frame.Frame) (*transaction, error) {
	id, found := f.Lookup("transaction")
	if t := n.transactions[id]; t != nil || !found {
		return t, nil
	}
	return nil, refuse("Bad transaction", "The transaction %.100q is not open. Start it with BEGIN.", id)
}

func missingTransaction(f *frame.Frame) error {
	return refuse("Missing transaction", `%s needs the header "transaction".`, f.Command)
}

// begin handles BEGIN.
func (n *connection) begin(f *frame.Frame) error {
	id := f.Get("transaction")
	switch {
	case id == "":
		return missingTransaction(f)
	case len(id) > fsm.MaxNameBytes:
		return invalidHeader("transaction", id, "at most 255 bytes long")
	case n.transactions[id] != nil:
		return refuse("Bad transaction", "The transaction %q is already open. Commit or abort it first.", id)
	case len(n.transactions) == maxTransactions:
		return refuse("Bad transaction", "A connection may have %d open transactions. Commit or abort one first.", maxTransactions)
	}
	n.transactions[strings.Clone(id)] = &transaction{queues: map[string]bool{},
		Transaction: n.channel.NewTransaction(func(err error) { n.channel.Abort(n.PublishError(err)) })}
	n.confirm(f)
	return nil
}

// add buffers a message, which is for the queue unless that is "". A queue that is not required may be
// missing, unless the COMMIT asks for a receipt.
func (t *transaction) add(m *frontend.Message, queue string, required bool) error {
	if queue != "" {
		t.queues[queue] = t.queues[queue] || required
		m.Return = func([]byte, bool) {
			if t.queues[queue] {
				t.missed = queue
			}
		}
	}
	return t.AddPublish(m)
}

// finish handles COMMIT and ABORT.
func (n *connection) finish(f *frame.Frame) error {
	t, err := n.findTransaction(f)
	if t == nil {
		return cmp.Or(err, missingTransaction(f))
	}
	delete(n.transactions, f.Get("transaction"))
	switch {
	case f.Command == "ABORT":
		n.abort(t)
		n.confirm(f)
	case t.failure != "":
		n.abort(t)
		return refuse("Bad transaction", "The transaction was aborted, because one of its frames was refused: %s", t.failure)
	default:
		if f.Has("receipt") {
			for queue := range t.queues {
				t.queues[queue] = true
			}
		}
		n.do(f, func(ctx context.Context, _ func()) error { return t.commit(ctx, n.channel) })
	}
	return nil
}

// abort frees the deliveries at once, because the client's next frame may settle them again.
func (n *connection) abort(t *transaction) {
	var tags []uint64
	n.mu.Lock()
	for _, s := range t.settled {
		n.cumulative.restore(s)
		tags = append(tags, s.tags...)
	}
	n.mu.Unlock()
	n.channel.PutBack(tags)
	n.channel.Do(0, func() error {
		t.Rollback()
		return nil
	})
}

func (t *transaction) commit(ctx context.Context, topology frontend.Topology) error {
	for queue, required := range t.queues {
		if !required {
			continue
		}
		// Other refusals, such as for an exclusive queue, do not apply to a publisher.
		if _, err := topology.QueueExists(ctx, queue); hasCode(err, fsm.NotFound) {
			return fatal("not_found", "The transaction was aborted, because the queue %q does not exist.", queue)
		}
	}
	if err := t.Commit(); err != nil || t.missed == "" {
		return err
	}
	return fatal("not_found", "The transaction was committed without its messages for the queue %q, which does not exist.", t.missed)
}
