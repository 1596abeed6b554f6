package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/tables/marks"
	"github.com/warrenmq/warren/fsm/store"
)

func (s *state) applyMarkRuns(c *MarkRuns) {
	q := s.queues[c.Queue]
	if q == nil || q.stream != nil {
		return
	}
	if q.mark > q.redeliveryMark { // the feature level has risen during this term
		q.marks = q.marks.Update([]Run{{From: q.redeliveryMark + 1, To: q.mark}}, nil, &q.messages)
		q.mark = q.redeliveryMark
	}
	q.marks = q.marks.Update(c.Add, c.Remove, &q.messages)
	s.sum += q.rehash() // marks change no total or deadline
}

// flagRedelivered flags the messages that an earlier leader may have delivered.
func (q *queue) flagRedelivered(list []Message) {
	for i := range list {
		m := &list[i]
		m.Redelivered = m.Redelivered || q.mayHaveDelivered(m.Sequence)
	}
}

// mayHaveDelivered reports whether an earlier leader may have delivered a message.
func (q *queue) mayHaveDelivered(sequence uint64) bool {
	return sequence <= q.redeliveryMark || q.marks.Redelivered(sequence)
}

// Upcoming returns up to limit live messages of a queue in delivery order, their number, and the
// queue's last sequence. from gives the sequence at which each priority level starts, and must not
// call the Machine.
func (m *Machine) Upcoming(number uint64, from func(code uint8) uint64, limit int) (runs []Run, n int, last uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).queues[number]
	if q == nil {
		return nil, 0, 0
	}
	var codes [256]uint8
	for _, code := range q.messages.LevelCodes(q.rules.DefaultLevel, codes[:0]) {
		for at, ok := q.messages.NextInLevel(code, from(code)); ok && n < limit; at, ok = q.messages.NextInLevel(code, at+1) {
			n++
			if n > 1 && runs[len(runs)-1].To+1 == at {
				runs[len(runs)-1].To = at
			} else {
				runs = append(runs, Run{From: at, To: at})
			}
		}
	}
	return runs, n, q.messages.Last()
}

// marksImages holds the marks of queues, ascending by queue.
type marksImages []marks.Image

func (i *marksImages) capture(v *saver) {
	for _, q := range v.queues {
		if q.marks != nil {
			*i = append(*i, q.marks.Image(q.fixed.number))
		}
	}
}

func (i *marksImages) renumber(by offsets) {
	for n := range *i {
		(*i)[n].Queue += by.object
	}
}

func (i *marksImages) load(l *loader) error {
	for _, m := range *i {
		set, ok := m.Load()
		if !ok {
			return fmt.Errorf("%w: queue %d has invalid delivery marks", store.ErrManifest, m.Queue)
		}
		if q := l.newQueues.find(m.Queue); q != nil {
			q.marks = set
		}
	}
	return nil
}
