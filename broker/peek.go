package broker

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/redrive"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
	"github.com/warrenmq/warren/fsm"
)

// Limits of one Peek.
const (
	maxPeeked    = 1000     // messages returned
	maxPeekBytes = 16 << 20 // bytes returned
	peekOverhead = 256      // bytes counted per returned message besides its contents
)

// Filter selects the messages that match all of its Headers and its Key, which is a routing key or a
// topic pattern, and whose body contains Body. The zero value matches every message.
type Filter = browse.Filter

// HeaderFilter matches the header Name if its text form is Value or, with Exists, if it is present.
type HeaderFilter = browse.HeaderFilter

// Peek is a request to read messages of a queue without changing them.
type Peek struct {
	Queue    string
	Filter   Filter
	From     uint64 // first sequence to consider; 0 for the first message
	Skip     uint64 // number of matching messages to skip
	Limit    uint32 // maximum number of messages; 0 for the broker's maximum, which also caps it
	Truncate uint32 // maximum bytes returned of each body
	Room     int    // approximate maximum size of the answer; a single message may exceed it

	BodyOffset uint64 // bytes to leave out at the start of each body
	// Delayed makes Queue the name of an exchange, and reads the messages that it delays, and the
	// scheduled ones that were published to it. Scheduled reads those of the queue. Such messages are
	// Deferred, NotBefore is their due time, and their sequences are opaque.
	Delayed, Scheduled bool
	// Trash is the ID of an entry in the trash, which takes the place of Queue. Its sequences are opaque.
	Trash uint64
}

// MessageState is the delivery state of a message in a queue.
type MessageState uint8

// The states of a message, numbered as in the native protocol.
const (
	Ready    MessageState = iota // waiting for a consumer
	HeldBack                     // unacknowledged, or its settlement is in flight
	Dying                        // waiting to be dead-lettered
	Deferred                     // not deliverable yet
)

func (s MessageState) String() string {
	return [...]string{"ready", "held", "dying", "deferred"}[s]
}

// Holder identifies the recipient of an unacknowledged message. Only Since is set if the caller may
// not see that connection.
type Holder struct {
	Connection  string // Session.Name of the connection
	Client      Client
	Channel     uint32
	ConsumerTag string // "" for a get
	Since       int64  // time of delivery, in Unix milliseconds
}

// PeekedMessage is a message returned by Peek. Its slices must not be modified.
type PeekedMessage struct {
	fsm.Kept      // Body is the part that Peek.BodyOffset and Peek.Truncate select
	BodyBytes int // size of the untruncated body
	State     MessageState
	Holder    *Holder // nil unless the message is unacknowledged and not being settled

	// AMQP10Properties is the properties section of a message from AMQP 1.0, as a JSON object. It is
	// empty if there is none.
	AMQP10Properties []byte
}

// Died returns how often the message was dead-lettered, according to its x-death header.
func (m *PeekedMessage) Died() uint32 { return redrive.CountDeaths(m.Properties) }

// Peeked is the result of a Peek.
type Peeked struct {
	Messages []PeekedMessage
	Skipped  uint64 // number of messages skipped so far, at most Peek.Skip
	Next     uint64 // Peek.From for the next request; 0 at the end of the queue
	Last     uint64 // sequence of the last message enqueued before the call, even if it has left
}

// Peek reads messages of a queue, including those waiting to be dead-lettered, without changing
// anything. It reflects everything confirmed to any client before the call, but a returned message
// may have left the queue since. Peek scans a bounded number of messages, so with a filter it may
// return fewer than the limit, or none, while Next is not 0.
func (s *Session) Peek(ctx context.Context, p Peek) (*Peeked, error) {
	source, err := s.peekSource(ctx, &p)
	if err != nil {
		return nil, err
	}
	r := peekScan{p: p, limit: maxPeeked, budget: maxPeekBytes, out: &Peeked{Next: max(p.From, 1), Last: source.Last()}}
	byTopic := p.Delayed && s.permit.Access().LimitsTopics(p.Queue)
	selectsAll := browse.MatchesAll(&p.Filter) && !byTopic
	if p.Limit > 0 && p.Limit < maxPeeked {
		r.limit = int(p.Limit)
	}
	if p.Room > 0 {
		r.budget = min(p.Room, maxPeekBytes)
	}
	if selectsAll && p.Skip > 0 {
		r.out.Next, r.out.Skipped = source.Skip(r.out.Next, p.Skip)
	}
	count := dispatch.ReadAheadCount
	if selectsAll {
		count = min(count, r.limit)
	}
	var part browse.Part
	for scanned, bytes, full := 0, 0, false; scanned < browse.MaxScanned && bytes < browse.MaxScannedBytes; {
		var batch browse.Batch
		if part, batch, err = source.Read(ctx, r.out.Next, math.MaxUint64, count); err != nil {
			return nil, err
		}
		kept, next := batch.Kept, batch.Next
		for i := 0; i < len(kept) && !full; i++ {
			scanned, bytes = scanned+1, bytes+len(kept[i].Body)
			kept[i].Sequence = part.Position(kept[i].Sequence)
			if !byTopic || s.permit.MayReadKeys(p.Queue, &kept[i].Message) {
				full = !r.add(&kept[i])
			}
		}
		s.leadership.reader.Release(batch.Reserved)
		if full {
			break
		}
		if r.out.Next = next; next == 0 || ctx.Err() != nil {
			break
		}
	}
	if !p.Delayed && !p.Scheduled {
		s.leadership.findHolders(part.Number, r.out.Messages)
	}
	for i := range r.out.Messages {
		m := &r.out.Messages[i]
		m.Expires, m.NotBefore = s.machine.RealTime(m.Expires), s.machine.RealTime(m.NotBefore)
		if m.Holder != nil && !s.permit.Access().SeesConnectionsOf(m.Holder.Client.User) {
			*m.Holder = Holder{Since: m.Holder.Since}
		}
	}
	return r.out, cmp.Or(s.permit.Undecided(), ctx.Err())
}

// peekSource checks a request, and returns what to read once the state has every confirmed message.
func (s *Session) peekSource(ctx context.Context, p *Peek) (*browse.Source, error) {
	if p.Trash != 0 {
		e, err := s.trashEntry(ctx, p.Trash)
		return s.leadership.reader.Trash(e), cmp.Or(err, browse.Check(&p.Filter))
	}
	var err error
	if p.Delayed {
		err = s.permit.Delayed(p.Queue)
	} else {
		err = s.permit.Queue(auth.Read, p.Queue)
	}
	if err = cmp.Or(err, browse.Check(&p.Filter)); err != nil {
		return nil, err
	}
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	if p.Delayed {
		return s.leadership.reader.Delayed(s.Vhost, p.Queue, func(queue string) bool { return s.permit.Queue(auth.Read, queue) == nil })
	}
	q, err := s.queue(p.Queue)
	if p.Scheduled {
		return s.leadership.reader.Scheduled(q), err
	}
	return s.leadership.reader.Queue(q), err
}

// peekScan is the state of a running Peek.
type peekScan struct {
	p             Peek
	limit, budget int
	out           *Peeked
}

// add adds a message to the answer if it matches. It returns false when the answer is full.
func (r *peekScan) add(m *fsm.Kept) bool {
	if !browse.Matches(&r.p.Filter, &m.Message) {
		return true
	}
	if r.out.Skipped < r.p.Skip {
		r.out.Skipped++
		return true
	}
	out := PeekedMessage{Kept: *m, BodyBytes: len(m.Body)}
	rest := m.Body[min(uint64(len(m.Body)), r.p.BodyOffset):]
	// Copy the slices, which would otherwise pin the whole buffer read from disk.
	out.Body = bytes.Clone(rest[:min(len(rest), int(r.p.Truncate))])
	out.Properties = bytes.Clone(reserved.Strip(fsm.StripBCC(m.Properties)))
	out.AMQP10Properties = convert.PropertiesJSON(m.Properties)
	r.budget -= len(out.AMQP10Properties)
	r.budget -= peekOverhead + len(out.Exchange) + len(out.RoutingKey) + len(out.Properties) + len(out.Body)
	if r.out.Next = m.Sequence; r.budget < 0 && len(r.out.Messages) > 0 {
		return false
	}
	switch {
	case r.p.Delayed || r.p.Scheduled:
		out.State, out.NotBefore, out.Expires = Deferred, m.Expires, 0
	case m.Dying:
		out.State = Dying
	case m.Deferred:
		out.State = Deferred
	}
	r.out.Messages = append(r.out.Messages, out)
	r.out.Next = m.Sequence + 1
	return len(r.out.Messages) < r.limit && r.budget > 0
}

// findHolders marks the messages that are unacknowledged and records which client received each. If
// there are any, it scans the outstanding deliveries of all channels.
func (l *leadership) findHolders(number uint64, messages []PeekedMessage) {
	d := l.existingDispatcher(number)
	if d == nil {
		return
	}
	bySequence := map[uint64]*PeekedMessage{}
	sequences := make([]uint64, len(messages))
	for i := range messages {
		sequences[i] = messages[i].Sequence
	}
	for i, isUnacked := range d.AreUnacked(sequences) {
		if m := &messages[i]; !m.Dying && isUnacked {
			m.State = HeldBack
			bySequence[m.Sequence] = m
		}
	}
	if len(bySequence) == 0 {
		return
	}
	now, age := time.Now(), l.age()
	for _, s := range l.listSessions() {
		for _, ch := range s.listChannels() {
			note := func(e unacked.Delivery) {
				if m := bySequence[e.Sequence]; e.Dispatcher == d && m != nil {
					m.Holder = &Holder{Connection: s.Name(), Client: s.Client, Channel: ch.ID,
						Since: now.Add(e.Since - age).UnixMilli()}
					if e.Consumer != nil {
						m.Holder.ConsumerTag = consumerOf(e.Consumer).tag
					}
				}
			}
			ch.mu.Lock()
			for e := range ch.unacked.All {
				note(e)
			}
			for h := range ch.uncommitted {
				for e := range h.deliveries.All {
					note(e)
				}
			}
			ch.mu.Unlock()
		}
	}
}
