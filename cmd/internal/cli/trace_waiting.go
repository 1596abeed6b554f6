package cli

import (
	"cmp"
	"io"
	"maps"
	"slices"
)

const (
	maxWaitingKept   = 1 << 16 // copies of messages; the leader follows no more
	maxWaitingListed = 20
)

// waitingMessages holds the last step of each traced copy that is queued, delayed or unacknowledged.
// The zero value is empty.
type waitingMessages struct {
	copies   map[tracedCopy]waitingCopy
	records  uint64 // the number of records so far
	lastGap  uint64 // the number of the last record that interrupted all messages
	overflow bool   // some copies were not kept
}

// tracedCopy identifies a message in one queue. A message that its exchange delays has no queue.
type tracedCopy struct{ message, queue string }

type waitingCopy struct {
	record uint64
	line   string
}

func (w *waitingMessages) add(r traceRecord) {
	w.records++
	if r.interruptsAll() {
		w.lastGap = w.records
	}
	key := tracedCopy{r.Message, r.Queue}
	switch r.Event {
	case "stored", "delayed", "delivered", "requeued":
		if r.Untracked || r.Message == "" {
			return
		}
		if _, known := w.copies[key]; !known && len(w.copies) == maxWaitingKept {
			w.overflow = true
			return
		}
		if w.copies == nil {
			w.copies = map[tracedCopy]waitingCopy{}
		}
		r.Content, r.ElapsedMS = nil, nil
		w.copies[key] = waitingCopy{w.records, r.text(false)}
	case "acknowledged", "rejected", "expired", "dropped", "deleted", "released", "moved", "dead-lettered":
		delete(w.copies, key)
	}
}

// print lists the copies that have waited longest. Those whose last step precedes a gap are only
// counted, because they may have left during it.
func (w *waitingMessages) print(out io.Writer) {
	list := slices.DeleteFunc(slices.Collect(maps.Values(w.copies)), func(c waitingCopy) bool { return c.record < w.lastGap })
	slices.SortFunc(list, func(a, b waitingCopy) int { return cmp.Compare(a.record, b.record) })
	if len(list) > 0 {
		_ = printLine(out, "warren: traced messages that still wait or are unacknowledged: %d", len(list))
	}
	for _, c := range list[:min(len(list), maxWaitingListed)] {
		_ = printLine(out, "  %s", c.line)
	}
	if more := len(list) - maxWaitingListed; more > 0 {
		_ = printLine(out, "  and %d more", more)
	}
	if unknown := len(w.copies) - len(list); unknown > 0 {
		_ = printLine(out, "warren: traced messages whose state is unknown after a gap: %d", unknown)
	}
	if w.overflow {
		warn(out, "too many messages waited to count them all; use a narrower filter")
	}
}
