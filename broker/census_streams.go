package broker

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/census"
	"github.com/warrenmq/warren/broker/internal/streamarg"
)

// censusStream measures a stream. It returns nil for any other queue.
func (l *leadership) censusStream(number uint64) *census.Stream {
	info, ok := l.broker.machine.Stream(number)
	if !ok {
		return nil
	}
	s := &census.Stream{FirstOffset: streamarg.Offset(info.First), NextOffset: streamarg.Offset(info.Next),
		StoredBytes: info.StoredBytes, Age: l.sinceArrival(info.FirstTime)}
	if d := l.existingDispatcher(number); d != nil {
		s.Missed = d.Missed()
	}
	for _, c := range l.broker.machine.Cursors(number) {
		s.Cursors.Add(census.CursorSummary{Count: 1, MaxLag: c.Lag, MaxAge: l.sinceArrival(c.Oldest), Missed: c.Missed})
	}
	return s
}

// censusCursors measures the cursors of a stream, sorted by name.
func (l *leadership) censusCursors(stream uint64) []census.Cursor {
	var consumers map[string]int
	if d := l.existingDispatcher(stream); d != nil && d.IsStream() {
		consumers = d.CursorConsumers()
	}
	cursors := l.broker.machine.Cursors(stream)
	list := make([]census.Cursor, len(cursors))
	for n, c := range cursors {
		list[n] = census.Cursor{Number: c.Number, Name: c.Name, Offset: streamarg.Offset(c.Next), Lag: c.Lag,
			Age: l.sinceArrival(c.Oldest), Missed: c.Missed, Consumers: consumers[c.Name]}
	}
	return list
}

// sinceArrival returns the age of a message that arrived at a time in Unix ms on the log's clock. The
// time 0 stands for no message.
func (l *leadership) sinceArrival(at int64) time.Duration {
	if at == 0 {
		return 0
	}
	return time.Duration(max(l.broker.clock.Now()-at, 0)) * time.Millisecond
}
