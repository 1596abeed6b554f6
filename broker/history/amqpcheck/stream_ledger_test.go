package amqpcheck

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/history"
)

// streamStory drives a streamLedger in virtual time. Each message's ID is its offset, and three of
// them fit into sizedStream.
type streamStory struct{ *streamLedger }

func (s streamStory) publish(labels ...string) {
	for _, label := range labels {
		n := len(s.entries)
		e := &entry{id: fmt.Sprint(n), number: n, label: label, offset: -1}
		s.publishing(e, sizedStream.maxBytes/3)
		s.confirmed(e)
	}
	time.Sleep(time.Millisecond)
}

func (s streamStory) read(sub *subscription, offsets ...int) *subscription {
	if sub.conn == nil {
		sub.conn = &conn{}
		s.subscribing(sub)
		s.subscribed(sub, true)
	}
	for _, offset := range offsets {
		s.delivered(sub, delivery{id: fmt.Sprint(offset), offset: offset})
	}
	time.Sleep(time.Millisecond)
	return sub
}

// leave acknowledges offsets and closes the channel, which must move the cursor to position.
func (s streamStory) leave(sub *subscription, position int, offsets ...int) {
	s.finishing(sub, offsets, nil)
	p := s.checkpoint(sub, position, nil)
	s.leaving(sub)
	s.answered(p)
	time.Sleep(time.Millisecond)
}

func TestStreamLedger(t *testing.T) {
	all, forward := cursors[0], cursors[1]
	from := func(s stream, kind startKind) *subscription {
		return &subscription{stream: s, start: start{kind: kind}}
	}
	// Each story begins with the messages 0 to 4, of which 2 is unlabelled, and ends with their audit.
	for _, test := range []struct {
		name, want string // want is part of the only violation, or ""
		tell       func(s streamStory)
	}{
		{"gap", "GAP", func(s streamStory) { s.read(from(fullStream, atFirst), 0, 2) }},
		{"filtered", "", func(s streamStory) {
			s.read(&subscription{stream: fullStream, filter: filter{commonLabel}}, 0, 1, 3)
		}},
		{"not filtered", "filter value", func(s streamStory) {
			s.read(&subscription{stream: fullStream, filter: filter{commonLabel}}, 0, 1, 2)
		}},
		{"last", "", func(s streamStory) { s.read(from(fullStream, atLast), 4) }},
		{"next is old", "want at least 5", func(s streamStory) { s.read(from(fullStream, atNext), 4) }},
		{"size limit", "", func(s streamStory) { s.read(from(sizedStream, atFirst), 2) }},
		{"above the size limit", "size limit", func(s streamStory) { s.read(from(sizedStream, atFirst), 1) }},
		{"below the size limit", "GAP", func(s streamStory) { s.read(from(sizedStream, atFirst), 3) }},
		{"age limit", "", func(s streamStory) {
			time.Sleep(agedStream.maxAge)
			s.read(from(agedStream, atFirst), 4)
		}},
		{"below the age limit", "GAP", func(s streamStory) {
			time.Sleep(agedStream.maxAge / 2)
			s.read(from(agedStream, atFirst), 4)
		}},
		{"lost", "LOST", func(s streamStory) { s.publish(commonLabel) }},
		{"two offsets", "DUPLICATE", func(s streamStory) {
			s.delivered(s.read(from(fullStream, atFirst), 0), delivery{id: "0", offset: 1})
		}},
		{"two messages", "DIVERGED", func(s streamStory) {
			s.delivered(s.read(from(fullStream, atFirst), 0), delivery{id: "1", offset: 0})
		}},
		{"resumed", "", func(s streamStory) {
			s.leave(s.read(all.subscription(), 0, 1, 2), 1, 0, 2)
			s.read(all.subscription(), 1)
		}},
		{"passed a pending message", "SKIPPED", func(s streamStory) {
			s.leave(s.read(all.subscription(), 0, 1, 2), 1, 0, 2)
			s.read(all.subscription(), 3)
		}},
		{"moved before the acknowledgement", "SKIPPED", func(s streamStory) {
			s.sawCursor(all, 1)
			s.leave(s.read(all.subscription(), 0), 1, 0)
		}},
		{"moved by a lost transaction", "SKIPPED", func(s streamStory) {
			s.finishing(s.read(forward.subscription(), 0), []int{0}, &entry{offset: -1})
			s.sawCursor(forward, 1)
		}},
		{"moved back", "REWOUND", func(s streamStory) {
			s.leave(s.read(all.subscription(), 0, 1), 2, 0, 1)
			s.read(all.subscription(), 1)
		}},
		{"standby moved back", "REWOUND", func(s streamStory) {
			active, standby := s.read(all.subscription(), 0, 1), s.read(all.subscription())
			s.leave(active, 2, 0, 1)
			s.read(standby, 1).conn.served(time.Now())
		}},
		{"standby overtook a transaction", "REWOUND", func(s streamStory) {
			active, standby := s.read(forward.subscription(), 0), s.read(forward.subscription())
			output := &entry{id: "5", number: 5, label: outputLabel, offset: -1}
			s.publishing(output, 1)
			s.checkpoint(active, 1, output)
			time.Sleep(time.Millisecond)
			s.read(standby, 0).conn.served(time.Now())
			s.read(from(fullStream, atLast), 5)
		}},
		{"standby replaces a lost consumer", "", func(s streamStory) {
			s.read(all.subscription(), 0)
			s.read(all.subscription(), 0).conn.served(time.Now())
		}},
		{"two active consumers", "kept serving both", func(s streamStory) {
			a, b := s.read(all.subscription(), 0), s.read(all.subscription(), 0)
			a.conn.served(time.Now())
			b.conn.served(time.Now())
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := history.New()
				s := streamStory{newStreamLedger(h)}
				s.publish(commonLabel, commonLabel, unlabelled, commonLabel, commonLabel)
				test.tell(s)
				s.read(from(fullStream, atFirst), 0, 1, 2, 3, 4)
				s.finish()
				got, _ := h.Finish(nil)
				if len(got) != min(len(test.want), 1) || test.want != "" && !strings.Contains(got[0], test.want) {
					t.Errorf("got the violations %q, want %q", got, test.want)
				}
			})
		})
	}
}
