package fsm

import "github.com/warrenmq/warren/fsm/internal/tables/realtime"

// UnknownOffset is the magnitude of a bound in a ClockOffset that could not be measured.
const UnknownOffset = realtime.Unknown

// ClockOffset returns the last recorded offset of real time from the cluster clock. It is zero below
// LevelClockOffset.
func (m *Machine) ClockOffset() ClockOffset {
	m.mu.RLock()
	defer m.mu.RUnlock()
	t := &stateOf(m).realTime
	return ClockOffset{Offset: t.Offset(stateOf(m).clock), Min: t.Min, Max: t.Max}
}

// RealTime converts a time on the cluster clock, which all times in the state are, to Unix ms. It
// keeps 0, and the sign of a negative Message.Expires.
func (m *Machine) RealTime(at int64) int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	switch {
	case at > 0:
		return at + stateOf(m).realTime.Offset(at)
	case at < 0:
		return at - stateOf(m).realTime.Offset(-at)
	}
	return 0
}

// ClusterTime returns the first time on the cluster clock that is not before a time in Unix ms.
func (m *Machine) ClusterTime(real int64) int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).realTime.ClusterTime(real)
}

// realNow returns the current entry's time in Unix ms.
func (s *state) realNow() int64 { return s.clock + s.realTime.Offset(s.clock) }

// advanceClock applies the time of a log entry. After a restore has turned the clock back, it ignores
// later times until the next leadership's first entry, which has none.
func (s *state) advanceClock(to int64) {
	if to <= s.clock {
		s.realTime.Stopped = false
	} else if !s.realTime.Stopped {
		s.clock = to
	}
}

// resumeClock advances a backup's clock by the time that has certainly passed since it was taken.
func (i *image) resumeClock(target *image) {
	i.Clock = max(i.Clock, target.Clock+target.v17.RealTime.Min-i.v17.RealTime.Max)
	i.v17.RealTime.Stopped = i.Clock < target.Clock
}

// continueClock records the time since a backup as an offset of real time, so that no timer counts
// it.
func (i *image) continueClock(target *image) {
	i.Clock++ // the backup's last timestamps keep their offset
	t, behind := &target.v17.RealTime, target.Clock-i.Clock
	i.v17.RealTime.Set(i.Clock, t.Offset(target.Clock)+behind, t.Min+behind, t.Max+behind, true)
	i.v17.RealTime.Stopped = behind > 0
}
