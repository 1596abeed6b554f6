package cluster

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// maxProposals bounds the entries that wait for raft and those whose outcome is awaited; Propose then blocks. The
// broker has two on their way at most.
const maxProposals = 64

type proposal struct {
	entry []byte
	done  func(error)
}

type pending struct {
	proposal
	future raft.ApplyFuture
}

// Propose appends an entry to the log. It returns at once; done is called exactly once, from another goroutine,
// unless the node shuts down: with nil when the entry was committed and applied here, an error wrapping
// ErrNotWritten when it certainly was not written, and one wrapping ErrOutcomeUnknown otherwise. Entries proposed by one
// goroutine are appended in that order. Results travel through the state machine's observer, not through done.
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

// hand passes proposals to raft in order. raft takes none while its main goroutine writes to the disk, which is why
// the proposer does not do it itself.
func (n *Node) hand() {
	defer close(n.pending)
	for {
		select {
		case p := <-n.proposals:
			future := n.raft.Apply(p.entry, 0)
			endWith(future, n.ended)
			select {
			case n.pending <- pending{p, future}:
			case <-n.ctx.Done():
				return
			}
		case <-n.stopping:
			return
		}
	}
}

// await reports outcomes in order.
func (n *Node) await() {
	defer close(n.awaited)
	for p := range n.pending {
		err := p.future.Error()
		if err == nil && p.future.Response() == errHalted {
			err = errHalted
		}
		err = outcome(err)
		n.accepting.take(p.entry) // still registered if Raft refused it
		n.inFlight.Add(-1)
		p.done(err)
	}
}

// outcome sorts raft's errors into the two kinds of rule 6.
func outcome(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w (%v)", ErrNotWritten, err)
	}
	return fmt.Errorf("%w (%v)", ErrOutcomeUnknown, err)
}
