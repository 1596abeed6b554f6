package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// progressInterval is how often the progress of a restore or replay is logged.
const progressInterval = time.Second

// Progress describes a running restore: Messages of Of messages, and Bytes of OfBytes bytes, have
// been restored.
type Progress struct{ Messages, Of, Bytes, OfBytes uint64 }

func (p Progress) percent() uint64 {
	if p.Of == 0 {
		return 0
	}
	return min(100*p.Messages/p.Of, 100)
}

// everySecond calls f once per second until stop is called.
func everySecond(f func()) (stop func()) {
	ended := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		tick := time.NewTicker(progressInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				f()
			case <-ended:
				return
			}
		}
	})
	return func() {
		close(ended)
		running.Wait()
	}
}

// logRestore logs the progress of a restore every second until done is called, and then its
// duration.
func (m *machine) logRestore() (done func(error)) {
	if m.progress == nil {
		return func(error) {}
	}
	began := time.Now()
	stop := everySecond(func() {
		p := m.progress()
		m.log.Info("restoring the state", "phase", "snapshot", "percent", p.percent(), "messages", p.Messages, "of", p.Of,
			"bytes", p.Bytes, "of_bytes", p.OfBytes)
	})
	return func(err error) {
		stop()
		if err != nil {
			return // the caller reports the error
		}
		p := m.progress()
		m.log.Info("restored the state", "phase", "snapshot", "percent", 100, "messages", p.Of, "bytes", p.OfBytes,
			"took", time.Since(began).Round(time.Millisecond))
	}
}

// Replay is the part of the log after the snapshot restored at startup. It is applied once a leader
// reports it committed.
type replay struct {
	from, to uint64 // the entries after From, up to and including To
	bytes    func(after uint64) int64
}

// PendingReplay returns the commands in the log after the index restored. ok is false if there are
// none.
func (s *stores) PendingReplay(restored uint64) (r replay, ok bool, err error) {
	last, err := s.Log.LastIndex()
	if err != nil {
		return r, false, err
	}
	for ; last > restored; last-- { // skip trailing entries that the state machine never sees
		var entry raft.Log
		if err := s.Log.GetLog(last, &entry); err != nil {
			return r, false, err
		}
		if entry.Type == raft.LogCommand {
			break
		}
	}
	r = replay{from: restored, to: last, bytes: func(uint64) int64 { return 0 }}
	if s.segments != nil {
		r.bytes = s.segments.BytesSince
	}
	return r, last > restored, nil
}

// logReplay logs the progress of the startup replay every second, and its completion. It returns
// when the replay ends or the node closes.
func (n *Node) logReplay(r replay) {
	began, total, before := time.Now(), r.bytes(r.from), r.from
	stop := everySecond(func() {
		now := min(n.machine.applied.Load(), r.to)
		if now <= before {
			return // no progress, usually because there is no leader yet
		}
		before = now
		n.log.Info("replaying the log", "phase", "log", "percent", 100*(now-r.from)/(r.to-r.from), "entries", now-r.from, "of", r.to-r.from,
			"bytes", total-r.bytes(now), "of_bytes", total)
	})
	finished := n.machine.waitApplied(r.to, n.ctx.Done())
	stop()
	if finished && !n.machine.replaced.Load() {
		n.log.Info("replayed the log", "phase", "log", "percent", 100, "entries", r.to-r.from, "bytes", total, "took", time.Since(began).Round(time.Millisecond))
	}
}
