package census

import "time"

// Stream holds the figures that only a stream has.
type Stream struct {
	FirstOffset, NextOffset uint64
	StoredBytes             uint64
	Age                     time.Duration // of the oldest message; 0 if there is none
	Missed                  uint64        // by consumers in this leadership; see dispatch.Dispatcher.Missed
	Cursors                 CursorSummary
}

// Cursor describes a named cursor of a stream.
type Cursor struct {
	Number    uint64 // unique within the cluster, and higher for a cursor that was created or reset later
	Name      string // valid UTF-8
	Offset    uint64
	Lag       uint64        // retained messages from Offset on
	Age       time.Duration // of the first of those; 0 if there is none
	Missed    uint64        // messages from Offset on that retention has removed
	Consumers int
}

// CursorSummary summarizes any number of cursors. The zero value describes none.
type CursorSummary struct {
	Count  int
	MaxLag uint64
	MaxAge time.Duration
	Missed uint64 // the sum
}

// Add includes further cursors.
func (s *CursorSummary) Add(other CursorSummary) {
	s.Count, s.Missed = s.Count+other.Count, s.Missed+other.Missed
	s.MaxLag, s.MaxAge = max(s.MaxLag, other.MaxLag), max(s.MaxAge, other.MaxAge)
}
