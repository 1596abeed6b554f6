package cluster

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// maxProposals bounds the proposals that are waiting for their outcome; beyond it, Propose blocks.
// The broker has at most two in flight.
const maxProposals = 64

type proposal struct {
	entry []byte
	done  func(error)
}

type pendingProposal struct {
	proposal
	future raft.ApplyFuture
}

// Propose appends an entry to the log without waiting for the outcome. Entries proposed by one
// goroutine are appended in order.
//
// Unless the node shuts down, done is called exactly once, on another goroutine. Its argument is
// nil if the entry was committed and applied locally, wraps ErrNotWritten if the entry was
// definitely not written, and wraps ErrOutcomeUnknown otherwise. The state machine delivers command
// results itself; done does not carry them.
//
// Raft may refuse one entry and commit the next in the same term, when a leadership transfer fails
// between the two. To rule out such a gap, wait for done or use ProposeTracked.
func (n *Node) Propose(entry []byte, done func(error)) { n.ProposeTracked(entry, nil, done) }

// ProposeTracked is like Propose, and also calls accepted when Raft assigns the entry its index,
// before the entry is written or replicated. From then on, no later entry of the same term can be
// committed without it. accepted is not called for a refused or empty entry. It may be nil, and
// must not block. Entries in flight must not share memory.
func (n *Node) ProposeTracked(entry []byte, accepted func(), done func(error)) {
	if accepted != nil {
		n.accepting.add(entry, accepted)
	}
	n.inFlight.Add(1)
	select {
	case n.proposals <- proposal{entry, done}:
	case <-n.stopping:
		n.accepting.take(entry)
		n.inFlight.Add(-1)
	}
}

// submitProposals passes proposals to Raft in order. It has its own goroutine because Raft's Apply
// blocks while Raft's main goroutine writes to disk, and the proposer must not.
func (n *Node) submitProposals() {
	defer close(n.pending)
	for {
		select {
		case p := <-n.proposals:
			future := n.raft.Apply(p.entry, 0)
			resolveOnShutdown(future, n.raftStopped)
			select {
			case n.pending <- pendingProposal{p, future}:
			case <-n.ctx.Done():
				return
			}
		case <-n.stopping:
			return
		}
	}
}

// reportOutcomes waits for each proposal's outcome and calls its callback, in order.
func (n *Node) reportOutcomes() {
	defer close(n.outcomesDone)
	for p := range n.pending {
		err := p.future.Error()
		if err == nil && p.future.Response() == errHalted {
			err = errHalted
		}
		err = classifyOutcome(err)
		n.accepting.take(p.entry) // the acceptance callback is still registered if Raft refused the entry
		n.inFlight.Add(-1)
		p.done(err)
	}
}

// classifyOutcome maps a Raft error to ErrNotWritten or ErrOutcomeUnknown (rule 6).
func classifyOutcome(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader),
		errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w (%v)", ErrNotWritten, err)
	}
	return fmt.Errorf("%w (%v)", ErrOutcomeUnknown, err)
}
