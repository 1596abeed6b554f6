package transport

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// inboundSnapshot is the data of a snapshot that is being received.
type inboundSnapshot struct {
	data    io.LimitedReader
	clock   *PauseClock
	arrived atomic.Pointer[Instant] // when data was last read; nil once all of it has been
}

func newInboundSnapshot(from io.Reader, size int64, clock *PauseClock) *inboundSnapshot {
	s := &inboundSnapshot{data: io.LimitedReader{R: from, N: size}, clock: clock}
	s.recordProgress()
	return s
}

func (s *inboundSnapshot) Read(b []byte) (int, error) {
	defer s.recordProgress()
	return s.data.Read(b)
}

func (s *inboundSnapshot) recordProgress() {
	if s.data.N <= 0 {
		s.arrived.Store(nil)
		return
	}
	now := s.clock.Now()
	s.arrived.Store(&now)
}

// watchSender closes the connection of a snapshot if its sender has sent neither data nor heartbeats
// for the heartbeat timeout, and another node wants to replace it or has done so. Raft answers no
// candidate and no new leader while it reads a snapshot.
//
// Silence alone ends a transfer only after stallTimeout: a transfer restarts from its beginning, so
// a long one would never finish on a link with brief outages.
func (t *Transport) watchSender(r *raft.InstallSnapshotRequest, s *inboundSnapshot, conn io.Closer) (stop func()) {
	stopped := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		tick := time.NewTicker(max(t.opt.HeartbeatTimeout/20, time.Millisecond))
		defer tick.Stop()
		for arrived := s.arrived.Load(); arrived != nil; arrived = s.arrived.Load() {
			silence := t.Clock.since(*arrived)
			if silence.Running >= t.opt.HeartbeatTimeout && !t.HearsLeader(r.Term) && t.terms.isChallenged(r.Term) {
				_ = conn.Close()
				t.streams.opt.Logger.Warn("abandoned a snapshot transfer because the leader is silent",
					"leader", peer.NodeID(string(r.ID)), "silent_for", silence.Total.Round(time.Millisecond))
				return
			}
			select {
			case <-tick.C:
			case <-stopped:
				return
			}
		}
	})
	return func() {
		close(stopped)
		watching.Wait()
	}
}
