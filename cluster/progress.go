package cluster

import (
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/internal/storage"
)

// progressInterval is how often the progress of a restore or replay is logged.
const progressInterval = time.Second

// Progress describes a running restore. Messages and Bytes count what has been restored so far; Of
// and OfBytes are the corresponding totals.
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

// logReplay logs the progress of the startup replay every second, and its completion. It returns
// when the replay ends or done is closed.
func (m *machine) logReplay(r storage.Replay, done <-chan struct{}) {
	began, total, before := time.Now(), r.BytesAfter(r.From), r.From
	stop := everySecond(func() {
		now := min(m.applied.Load(), r.To)
		if now <= before {
			return // no progress, usually because there is no leader yet
		}
		before = now
		m.log.Info("replaying the log", "phase", "log", "percent", 100*(now-r.From)/(r.To-r.From),
			"entries", now-r.From, "of", r.To-r.From,
			"bytes", total-r.BytesAfter(now), "of_bytes", total)
	})
	finished := m.waitApplied(r.To, done)
	stop()
	if finished && m.installs.Load() == 0 {
		m.log.Info("replayed the log", "phase", "log", "percent", 100, "entries", r.To-r.From,
			"bytes", total, "took", time.Since(began).Round(time.Millisecond))
	}
}
