package nodeinfo

import (
	"sync"
	"time"
)

// recentSpan is the time that Recent covers.
const recentSpan = time.Minute

// Delays counts the time that a node has lost to its disk and to a lack of CPU.
type Delays struct {
	Syncs         uint64  `json:"syncs"`
	SyncSeconds   float64 `json:"sync_seconds"`
	PausedSeconds float64 `json:"paused_seconds"`
}

// Recent derives the Delays of the last minute from their totals. The zero value is ready, and safe
// for concurrent use.
type Recent struct {
	mu       sync.Mutex
	before   Delays    // the newest totals that are older than recentSpan
	readings []reading // later ones, oldest first and at least a second apart
}

type reading struct {
	at     time.Time
	totals Delays
}

// Observe records the current totals, and returns their recent growth. Call it every few seconds.
func (r *Recent) Observe(now time.Time, totals Delays) Delays {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.readings) > 0 && now.Sub(r.readings[0].at) >= recentSpan {
		r.before, r.readings = r.readings[0].totals, r.readings[1:]
	}
	if n := len(r.readings); n == 0 || now.Sub(r.readings[n-1].at) >= time.Second {
		r.readings = append(r.readings, reading{now, totals})
	}
	return Delays{Syncs: totals.Syncs - r.before.Syncs, SyncSeconds: totals.SyncSeconds - r.before.SyncSeconds,
		PausedSeconds: totals.PausedSeconds - r.before.PausedSeconds}
}
