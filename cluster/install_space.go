package cluster

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cluster/internal/logadapter"
)

const (
	// installCopies is how many times a received snapshot is written: as it arrives, and again as
	// the state machine's files. A receivingFSM needs less, but the messages between nodes assume this.
	installCopies = 2
	// refusalExpiry is how long a node relies on the space that a transfer has measured.
	refusalExpiry = 10 * time.Minute
	// installWarningInterval is the time between a leader's warnings about a follower without space.
	installWarningInterval = 10 * time.Minute
)

// receivingFSM is a state machine that stores a leader's snapshot itself, and writes only what it
// lacks. Package fsm describes the method.
type receivingFSM interface {
	Receive(sink io.Writer, stream, base io.Reader, dir string, space int64) (need int64, err error)
}

// installSpace keeps a snapshot from being sent to a disk that it does not fit on. Each attempt
// would fill that disk, which blocks publishers, and Raft would repeat it forever. The follower
// refuses the first attempt, and from then on reports its free space, which the leader checks
// before the next. It is safe for concurrent use.
type installSpace struct {
	log     *slog.Logger
	free    func() (uint64, error) // returns the bytes that a snapshot may take; may be nil
	applied func() uint64          // returns the index of the last applied entry
	ask     func(ctx context.Context, server string, q request) (reply, error)
	fsm     receivingFSM // nil for another kind of state machine
	stored  func() int64 // returns the size of this node's newest snapshot

	offered atomic.Pointer[offeredSnapshot] // the last one that was accepted
	refused atomic.Pointer[offeredSnapshot] // nil once this node accepts a snapshot

	mu       sync.Mutex // guards warnedAt
	warnedAt time.Time
}

type offeredSnapshot struct {
	index    uint64    // of its last entry
	size     uint64    // bytes
	need     uint64    // free bytes; with a receivingFSM, a lower bound until a transfer has measured it
	measured time.Time // when that happened; zero if it has not
}

// accept returns an error if this node is known to lack the space to install a snapshot of size bytes.
func (s *installSpace) accept(index uint64, size int64) error {
	o := offeredSnapshot{index: index, size: uint64(size)}
	switch r := s.refused.Load(); {
	case s.fsm == nil:
		o.need = installCopies * o.size
	case r != nil && time.Since(r.measured) < refusalExpiry:
		shrunk := r.size - min(r.size, o.size)
		o.need, o.measured = r.need-min(r.need, shrunk), r.measured
	case s.stored() == 0:
		o.need = o.size
	}
	if free, known := s.freeBytes(); known && free < o.need {
		return s.refuse(o, free)
	}
	s.offered.Store(&o)
	s.refused.Store(nil)
	return nil
}

func (s *installSpace) refuse(o offeredSnapshot, free uint64) error {
	err := missingSpaceError(o.need, free)
	if s.needed() == 0 {
		s.log.Error("refused the leader's snapshot", "error", err)
	}
	s.refused.Store(&o)
	return err
}

// receive implements storage.Options.Receive for the snapshot that was accepted last.
func (s *installSpace) receive(sink io.Writer, stream, base io.Reader, dir string) error {
	free, known := s.freeBytes()
	if !known || free > math.MaxInt64 {
		free = math.MaxInt64
	}
	need, err := s.fsm.Receive(sink, stream, base, dir, int64(free))
	if uint64(need) <= free {
		return err
	}
	o := *s.offered.Load()
	o.need, o.measured = uint64(need), time.Now()
	return fmt.Errorf("%w; %w", err, s.refuse(o, free))
}

// needed returns the free bytes that the refused snapshot takes. It returns 0 if there is none, or
// if this node has since caught up from the log of another leader.
func (s *installSpace) needed() uint64 {
	if r := s.refused.Load(); r != nil && s.applied() < r.index {
		return r.need
	}
	return 0
}

func (s *installSpace) freeBytes() (free uint64, known bool) {
	if s.free == nil {
		return 0, false
	}
	free, err := s.free()
	return free, err == nil
}

// freeAfterRefusal returns replyExtension.FreeAfterRefusal.
func (s *installSpace) freeAfterRefusal() *uint64 {
	r := s.refused.Load()
	if r == nil || s.needed() == 0 || !r.measured.IsZero() && time.Since(r.measured) >= refusalExpiry {
		return nil
	}
	free, known := s.freeBytes()
	if !known || free >= r.need {
		return nil
	}
	if s.fsm != nil {
		free = installCopies * (r.size - min(r.size, r.need-free))
	}
	return &free
}

// err describes the missing space, or returns nil if there is enough.
func (s *installSpace) err() error {
	if need := s.needed(); need > 0 {
		if free, known := s.freeBytes(); known && free < need {
			return missingSpaceError(need, free)
		}
	}
	return nil
}

func missingSpaceError(need, free uint64) error {
	return fmt.Errorf("the node needs %d MiB of free disk space to install the leader's snapshot, but has "+
		"%d MiB: enlarge the disk or free space, and it catches up by itself", (need+1<<20-1)>>20, free>>20)
}

// checkFollower returns an error if the server would refuse a snapshot of size bytes again.
func (s *installSpace) checkFollower(ctx context.Context, server string, size int64) error {
	r, err := s.ask(ctx, server, request{Op: opStatus})
	need, free := installCopies*uint64(size), r.extension.FreeAfterRefusal
	if err != nil || free == nil || *free >= need {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.warnedAt.IsZero() || time.Since(s.warnedAt) >= installWarningInterval {
		s.warnedAt = time.Now()
		s.log.Warn("not sending a snapshot until the follower has disk space for it",
			"follower", r.Member.NodeID, "snapshot_bytes", size, "problem", r.extension.StorageProblem)
	}
	return fmt.Errorf("the follower lacks disk space: %w", logadapter.ErrLogged)
}
