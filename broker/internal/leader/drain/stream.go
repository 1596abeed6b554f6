package drain

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

// Cursor is the state of a stream's cursor.
type Cursor struct {
	Name   string
	Lag    uint64        // retained messages that it has not passed
	Age    time.Duration // of the first of those; 0 if there is none
	Missed uint64        // messages that retention removed before it passed them
}

// DiagnoseStream is Diagnose for a stream. Its retained messages wait for nobody, and its consumers
// are independent, so the reasons concern single cursors and consumers.
func DiagnoseStream(f *Facts, cursors []Cursor) (r Report) {
	retained := uint64(f.Traffic.Current.Sum(traffic.Ready, traffic.Unacked))
	unreadable := Reason{Cause: Unreadable, Stuck: true}
	if f.Obstacles.Unreadable {
		unreadable.Messages = retained
	}
	prefetchFull := Reason{Cause: PrefetchFull}
	for _, c := range f.Consumers {
		if r.OldestUnacked = max(r.OldestUnacked, c.Oldest); c.Stuck {
			prefetchFull.count(c, true)
			prefetchFull.Messages += c.Unacked
		}
	}
	overtaken, behind := Reason{Cause: CursorOvertaken, Stuck: true}, Reason{Cause: CursorBehind}
	for _, c := range cursors {
		if c.Missed > 0 {
			overtaken.countCursor(c.Name, c.Missed)
		} else if c.Age >= Window {
			behind.countCursor(c.Name, c.Lag)
		}
	}
	r.Reasons = slices.DeleteFunc([]Reason{unreadable, overtaken, prefetchFull, behind},
		func(r Reason) bool { return r.Messages == 0 })
	switch {
	case len(r.Reasons) == 0 && retained == 0:
		r.State = Empty
	case len(r.Reasons) == 0:
		r.State = Draining
	case !r.Reasons[0].Stuck:
		r.State = Busy
	case prefetchFull.Consumers < len(f.Consumers) && measure(f.Traffic, Window).moving:
		r.State = PartlyStalled
	default:
		r.State = Stalled
	}
	return r
}

// countCursor adds a cursor to those concerned. Detail and Messages describe the one with the most
// messages.
func (r *Reason) countCursor(name string, messages uint64) {
	r.Cursors++
	if messages > r.Messages {
		r.Messages, r.Detail = messages, name
	}
}
