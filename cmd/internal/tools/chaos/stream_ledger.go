package chaos

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/history"
)

// StreamCounts summarizes what the clients of one stream observed.
type StreamCounts struct {
	Name          string `json:"name"`
	Published     int    `json:"published"`
	Confirmed     int    `json:"confirmed"`
	Offsets       int    `json:"offsets"` // distinct offsets that were delivered
	Delivered     int    `json:"delivered"`
	Subscriptions int    `json:"subscriptions"` // those that received a message
	AtCursor      int    `json:"at_cursor"`     // how often a subscription started at the cursor
	Requeued      int    `json:"requeued"`      // redeliveries to the cursor's consumers
	Overtaken     int    `json:"overtaken"`     // how often retention explains skipped offsets
}

// streamLedger checks what the clients of one stream observe, and records violations in a history.
// The stream has one cursor, which starts at offset 0. Safe for concurrent use.
type streamLedger struct {
	name    string
	keeps   int64 // retention leaves at least this many messages
	history *history.History

	mu       sync.Mutex // guards the fields below, and those of the subscriptions
	messages map[string]*streamMessage
	offsets  map[int64]*streamMessage
	end      int64            // the offset after the highest one delivered
	reached  map[string]int64 // like end, for the latest subscription of each reader without the cursor
	counts   StreamCounts

	passable  offsetSet // the cursor may pass these: an acknowledgement was sent, or retention removed them
	committed int64     // the cursor is known to have reached this offset
}

// streamMessage is the record of one publish to a stream.
type streamMessage struct {
	id, publisher string
	number        int
	confirmed     bool
	offset        int64 // -1 until it is delivered
}

// offsetSet holds all offsets below a bound, and some others.
type offsetSet struct {
	below  int64
	others map[int64]bool
}

func (s *offsetSet) has(offset int64) bool { return offset < s.below || s.others[offset] }

func (s *offsetSet) add(offset int64) {
	if s.others == nil {
		s.others = map[int64]bool{}
	}
	if offset >= s.below {
		s.others[offset] = true
	}
	for ; s.others[s.below]; s.below++ {
		delete(s.others, s.below)
	}
}

func newStreamLedger(name string, keeps int64, h *history.History) *streamLedger {
	return &streamLedger{name: name, keeps: keeps, history: h, counts: StreamCounts{Name: name},
		messages: map[string]*streamMessage{}, offsets: map[int64]*streamMessage{}, reached: map[string]int64{}}
}

// publishing records a publish before it is sent, and returns the message's ID. number must increase
// with each publish of a publisher.
func (l *streamLedger) publishing(publisher string, number int) (id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	id = fmt.Sprintf("%s.%d", publisher, number)
	l.messages[id] = &streamMessage{id: id, publisher: publisher, number: number, offset: -1}
	l.counts.Published++
	return id
}

// confirmed records a publisher confirm.
func (l *streamLedger) confirmed(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.history.Note("%s is confirmed by stream %s", id, l.name)
	l.messages[id].confirmed = true
	l.counts.Confirmed++
}

// mayBeRemoved reports whether enough was published for retention to remove an offset. The caller
// holds mu.
func (l *streamLedger) mayBeRemoved(offset int64) bool {
	return offset+l.keeps < int64(l.counts.Published)
}

// place checks that an offset and a message belong to each other only. The caller holds mu.
func (l *streamLedger) place(reader string, offset int64, id string) {
	switch m, other := l.messages[id], l.offsets[offset]; {
	case m == nil:
		l.history.Violation("stream %s gave %s the message %q at offset %d, which was never published to it", l.name, reader, id, offset)
	case other != nil && other != m:
		l.history.Violation("stream %s gave %s the message %s at offset %d, where it had %s before", l.name, reader, id, offset, other.id)
	case m.offset >= 0 && m.offset != offset:
		l.history.Violation("stream %s has the message %s at both offsets %d and %d", l.name, id, m.offset, offset)
	case other == nil:
		m.offset, l.offsets[offset], l.end = offset, m, max(l.end, offset+1)
		l.counts.Offsets++
		l.history.Note("%s is at offset %d of stream %s", id, offset, l.name)
	}
}

// delivered returns the offset after the highest one that any reader has received.
func (l *streamLedger) delivered() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end
}

// awaited returns an error until the readers have received a message, and the cursor's consumers have
// acknowledged everything up to it.
func (l *streamLedger) awaited(id string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.messages[id].offset
	if last < 0 {
		return fmt.Errorf("no reader has received the last message, %s", id)
	}
	for _, reader := range slices.Sorted(maps.Keys(l.reached)) {
		if l.reached[reader] <= last {
			return fmt.Errorf("%s waits for offset %d of %d", reader, l.reached[reader], last)
		}
	}
	if l.passable.below <= last {
		return fmt.Errorf("the cursor's consumers wait for offset %d of %d", l.passable.below, last)
	}
	return nil
}

// finish checks the order of each publisher's messages, and that no confirmed one is missing. Call it
// after the stream was read to its end.
func (l *streamLedger) finish() {
	l.mu.Lock()
	defer l.mu.Unlock()
	unread, latest := 0, map[string]*streamMessage{}
	for offset := range l.end {
		m := l.offsets[offset]
		if m == nil {
			if l.mayBeRemoved(offset) {
				unread++
			}
			continue
		}
		if before := latest[m.publisher]; before != nil && before.number > m.number {
			l.history.Violation("stream %s has %s at offset %d, after the later message %s", l.name, m.id, offset, before.id)
		}
		latest[m.publisher] = m
	}
	missing := slices.DeleteFunc(slices.Sorted(maps.Keys(l.messages)), func(id string) bool {
		return !l.messages[id].confirmed || l.messages[id].offset >= 0
	})
	if len(missing) > unread {
		l.history.Violation("stream %s lacks %d confirmed messages, such as %s, but retention removed at most %d unread",
			l.name, len(missing), missing[0], unread)
	}
}

func (l *streamLedger) summary() StreamCounts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts
}
