package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cluster/internal/logadapter"
)

const (
	// installCopies is how many times a received snapshot is written: as it arrives, and again as
	// the state machine's files.
	installCopies = 2
	// installWarningInterval is the time between a leader's warnings about a follower without space.
	installWarningInterval = 10 * time.Minute
)

// installSpace keeps a snapshot from being sent to a disk that it does not fit on. Each attempt
// would fill that disk, which blocks publishers, and Raft would repeat it forever. The follower
// refuses the first attempt, and from then on reports its free space, which the leader checks
// before the next. It is safe for concurrent use.
type installSpace struct {
	log     *slog.Logger
	free    func() (uint64, error) // returns the bytes that a snapshot may take; may be nil
	applied func() uint64          // returns the index of the last applied entry
	ask     func(ctx context.Context, server string, q request) (reply, error)

	refused atomic.Pointer[refusedSnapshot] // nil once this node accepts a snapshot

	mu       sync.Mutex // guards warnedAt
	warnedAt time.Time
}

type refusedSnapshot struct {
	index uint64 // of its last entry
	need  uint64 // free bytes
}

// accept returns an error if this node lacks the space to install a snapshot of size bytes.
func (s *installSpace) accept(index uint64, size int64) error {
	need := installCopies * uint64(size)
	free, known := s.freeBytes()
	if !known || free >= need {
		s.refused.Store(nil)
		return nil
	}
	err := missingSpaceError(need, free)
	if s.needed() == 0 {
		s.log.Error("refused the leader's snapshot", "error", err)
	}
	s.refused.Store(&refusedSnapshot{index, need})
	return err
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

// freeAfterRefusal returns the free bytes while this node waits for space, and nil otherwise.
func (s *installSpace) freeAfterRefusal() *uint64 {
	if s.needed() == 0 {
		return nil
	}
	if free, known := s.freeBytes(); known {
		return &free
	}
	return nil
}

// err describes the missing space, or returns nil if there is enough.
func (s *installSpace) err() error {
	need, free := s.needed(), s.freeAfterRefusal()
	if free == nil || *free >= need {
		return nil
	}
	return missingSpaceError(need, *free)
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
			"follower", r.Member.NodeID, "needed_bytes", need, "free_bytes", *free)
	}
	return fmt.Errorf("the follower lacks disk space: %w", logadapter.ErrLogged)
}
