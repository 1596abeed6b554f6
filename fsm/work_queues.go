package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
)

// DeliveryRules holds what restricts and orders the deliveries of a queue. The leader enforces it.
type DeliveryRules = arguments.Delivery

// DeliveryRules returns the rules of a queue, which are zero if it does not exist.
//
//go:noinline
func (m *Machine) DeliveryRules(queue uint64) (r DeliveryRules) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		r = q.deliveryRules()
	}
	return r
}

func (q *queue) deliveryRules() (r DeliveryRules) {
	if q.rules.Delivery != nil {
		r = *q.rules.Delivery
	}
	r.Paused = q.paused
	return r
}

func (s *state) applyPauseQueue(c *PauseQueue) Result {
	switch q := s.queues[c.Queue]; {
	case q == nil || q.isDelayQueue():
		return deletedQueue(c.Queue)
	case q.stream != nil:
		return refuse(PreconditionFailed, "cannot pause or resume '%s' in vhost '%s': it is a stream",
			q.name, q.vhost.name)
	case q.mqtt != nil:
		return refuse(PreconditionFailed, "cannot pause or resume '%s' in vhost '%s': it belongs to MQTT",
			q.name, q.vhost.name)
	case q.paused != c.Paused:
		q.paused = c.Paused
		s.awaitNextConsumer(q)
		s.renewLease(q)
		s.touch(q)
		s.entry.limited = append(s.entry.limited, q.number)
	}
	return Result{}
}

// ReadEach is like Read for the live messages among ascending sequences.
func (m *Machine) ReadEach(number uint64, sequences []uint64, bytes int, into []Message) ([]Message, error) {
	out, _, err := readMessages(m, number, 0, into, func(q *queue, into []Message) ([]Message, uint64, []msgstore.PendingRead) {
		return q.messages.ListEach(sequences, bytes, into)
	})
	return out, err
}

// maxKeyText is the length in bytes at which MessageKey.Text is cut.
const maxKeyText = 64

// MessageKey is the value of a message's fair-key.
type MessageKey struct {
	Sequence uint64
	Key      Group  // zero if the message lacks the header
	Text     string // the start of the value; may share memory with the message
	Priority uint8  // effective priority level in the queue
	Size     int    // of the body
}

// ReadKeys is like Read, but returns only the keys of the messages, and reads no large body. by is a
// header's name or GroupByRoutingKey. bytes limits what is read.
func (m *Machine) ReadKeys(number, from uint64, count, bytes int, by string) (keys []MessageKey, next uint64, err error) {
	var messages []Message
	next = from
	err = listAndLoad(m, number, &messages, func(q *queue) (loads []msgstore.PendingRead) {
		keys = keys[:0]
		messages, next, loads = q.messages.ListHeads(from, count, bytes, func(code uint8, size int) {
			keys = append(keys, MessageKey{Priority: q.rules.Level(code), Size: size})
		})
		for i := range messages {
			keys[i].Sequence = messages[i].Sequence
		}
		return loads
	})
	if err != nil && !isPartial(err) {
		return nil, from, err
	}
	intact := keys[:0]
	for _, k := range keys {
		if n := len(intact); n < len(messages) && messages[n].Sequence == k.Sequence {
			k.Key, _ = Grouping{by}.Of(&messages[n])
			k.Text = keyText(&messages[n], by)
			intact = append(intact, k)
		}
	}
	return intact, next, err
}

func keyText(m *Message, by string) string {
	text := m.RoutingKey
	if by != GroupByRoutingKey {
		tag, value, _ := table.Header(m.Properties, by)
		text = (&table.Field{Tag: tag, Value: value[:min(len(value), maxKeyText)]}).Text()
	}
	return text[:min(len(text), maxKeyText)]
}

type workQueuesSection struct {
	Paused   []uint64        // queue numbers, ascending
	DelayIDs []delayid.Image // loaded in delay_id.go
}

func (i *workQueuesSection) capture(v *saver) {
	for _, q := range v.queues {
		if q.paused {
			i.Paused = append(i.Paused, q.fixed.number)
		}
	}
	i.DelayIDs, v.image.v30.DelayOrigins = v.delayIDs.Images()
}

func (i *workQueuesSection) renumber(by offsets) {
	for n := range i.Paused {
		i.Paused[n] += by.object
	}
	for n := range i.DelayIDs {
		i.DelayIDs[n].Queue += by.object
	}
}

func (i *workQueuesSection) loadPaused(l *loader) error {
	for _, q := range l.newQueues {
		_, q.paused = slices.BinarySearch(i.Paused, q.number)
	}
	return nil
}
