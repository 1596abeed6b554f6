package server

import (
	"runtime"
	"runtime/metrics"

	"github.com/warrenmq/warren/broker"
)

// watermarks connects the broker's memory and disk alarms to this node's limits and measurements.
func (s *Server) watermarks() broker.Watermarks {
	m := s.config.Memory
	return broker.Watermarks{MemoryUsed: liveHeap, MaxMemory: m.Live, Unwritten: s.unwritten, MaxUnwritten: uint64(m.Unwritten), Taken: s.ingested,
		DiskFree: s.disk.free, MinDiskFree: s.disk.minFree, Relieve: s.freeMemory, Reclaim: s.reclaim, Budget: m.Budget, Backlog: s.backlog}
}

// alarmLimits returns the limits on the live heap and on the free disk space that this node reports.
func (s *Server) alarmLimits() (maxLiveHeap, minDiskFree uint64) {
	if s.config.Broker.Watermarks.MemoryUsed != nil { // the caller's watermarks measure other things
		return s.config.Memory.Live, s.disk.minFree
	}
	return s.broker.AlarmLimits()
}

// liveHeap returns the bytes that were reachable at the last garbage collection.
func liveHeap() uint64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	if sample[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return sample[0].Value.Uint64()
}

// unwritten returns the memory of the messages that are not in a message file yet. With a budget,
// large bodies are left to backlog. The copies of a message share their memory, so they block nobody;
// the leader delays only the fan-out that makes them.
func (s *Server) unwritten() uint64 {
	all, large := s.machine.LargeUnwritten()
	_, recent := s.machine.Received()
	if s.config.Memory.Budget == 0 {
		large = 0
	}
	return min(all-large, recent)
}

// backlog returns the size of the large bodies that are not in a message file yet, or 0 if they are
// too few to cause a snapshot.
func (s *Server) backlog() uint64 {
	if _, large := s.machine.LargeUnwritten(); s.callsForSnapshot(large) {
		return large
	}
	return 0
}

func (s *Server) callsForSnapshot(unwritten uint64) bool {
	limit := s.config.Memory.Unwritten
	return limit > 0 && unwritten >= uint64(limit/snapshotsInUnwritten)
}

// snapshotDue reports whether the bodies not yet in a message file are large enough to call for a
// snapshot. The log size alone is not a sufficient trigger, because small messages take more space
// in memory than in the log. A snapshot is also due if the latest one is corrupt, or the state came
// from another node.
func (s *Server) snapshotDue() bool {
	_, unwritten := s.machine.Bodies()
	return s.callsForSnapshot(unwritten) || s.machine.Mended()
}

// snapshotIsUrgent implements fsm.Options.SnapshotIsUrgent. With half of Memory.Unwritten in use, the
// next snapshot is due too.
func (s *Server) snapshotIsUrgent() bool {
	_, unwritten := s.machine.Bodies()
	return !s.running.Load() || s.node.SnapshotIsUrgent() || s.callsForSnapshot(unwritten/2)
}

// burstBytes returns cluster.Report.BurstBytes. A snapshot need not wait if most of the recent
// bytes are bodies in the log, because it does not write those again.
func (s *Server) burstBytes(free uint64) uint64 {
	_, unwritten := s.machine.Bodies()
	if _, recent := s.machine.Received(); unwritten < recent/4 {
		return 0
	}
	return s.disk.burstBytes(free)
}

// ingested returns the total size of the messages received since startup.
func (s *Server) ingested() uint64 {
	all, _ := s.machine.Received()
	return all
}

// freeMemory takes a snapshot so that bodies can be evicted, and forces a garbage collection to
// update liveHeap. A blocked node allocates so little that the next collection could be minutes
// away.
func (s *Server) freeMemory() error {
	err := s.node.Snapshot()
	runtime.GC()
	return err
}
