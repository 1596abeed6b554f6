package browse

import (
	"context"
	"math"
	"slices"
	"sort"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/fsm"
)

// A position names a message of a Source. It is the sequence for a queue and for what an exchange holds
// itself. For a scheduled message, it also contains the number of its fsm.ScheduleQueue.
const (
	// firstIndexBound starts the upper bounds that are an fsm.Machine.MessageIndex. A position could not
	// exclude the messages that arrive in earlier parts.
	firstIndexBound = 1 << 43
	firstScheduled  = 1 << 44
)

// Source is a queue, the messages that wait for an exchange, the scheduled messages of a queue, or an entry
// of the trash.
type Source struct {
	reader *Reader
	parts  []Part // in order of position
}

// Part is one of the queues that hold the messages of a Source.
type Part struct {
	fsm.ScheduleQueue // Target is "" unless the messages are scheduled

	name, vhost string // for errors
	base, end   uint64 // the part has the positions above base, up to end
}

func scheduledPart(q fsm.ScheduleQueue, vhost string) Part {
	base := firstScheduled + q.Number*(fsm.MaxScheduledSequence+1)
	return Part{q, q.Target, vhost, base, base + fsm.MaxScheduledSequence}
}

// Position returns the position of one of the part's messages.
func (p Part) Position(sequence uint64) uint64 { return p.base + sequence }

// Queue returns the source of a queue's ordinary messages.
func (r *Reader) Queue(q fsm.QueueInfo) *Source {
	return &Source{r, []Part{{fsm.ScheduleQueue{Number: q.Number}, q.Name, q.Vhost, 0, math.MaxUint64}}}
}

// Scheduled returns the source of a queue's scheduled messages.
func (r *Reader) Scheduled(q fsm.QueueInfo) *Source {
	s := &Source{reader: r}
	for _, part := range r.Machine.ScheduleQueues(q.Number) {
		s.parts = append(s.parts, scheduledPart(part, q.Vhost))
	}
	return s
}

// Delayed returns the source of the messages that an exchange holds, and of the scheduled ones that were
// published to it. Those that it may not have routed are included only if mayRead accepts their queue.
func (r *Reader) Delayed(vhost fsm.VhostInfo, exchange string, mayRead func(queue string) bool) (*Source, error) {
	if _, found := r.Machine.Exchange(vhost.Number, exchange); !found {
		return nil, failure.Errorf(fsm.NotFound, "NOT_FOUND - no exchange '%s' in vhost '%s'", exchange, vhost.Name)
	}
	s := &Source{reader: r}
	if q, found := r.Machine.DelayQueue(vhost.Number, exchange); found {
		s.parts = append(s.parts, Part{fsm.ScheduleQueue{Number: q.Number}, exchange, vhost.Name, 0, firstScheduled - 1})
	}
	for _, part := range r.Machine.ExchangeScheduleQueues(vhost.Number, exchange) {
		if !part.Admitted || mayRead(part.Target) {
			s.parts = append(s.parts, scheduledPart(part, vhost.Name))
		}
	}
	return s, nil
}

// Trash returns the source of an entry's messages. The positions of each part follow those of the one
// before.
func (r *Reader) Trash(e fsm.TrashEntry) *Source {
	s, base := &Source{reader: r}, uint64(0)
	for _, p := range e.Parts {
		s.parts = append(s.parts, Part{fsm.ScheduleQueue{Number: p.Number}, e.Name, e.Vhost, base, base + p.Last})
		base += p.Last
	}
	return s
}

// KeepStreamEncoding makes Read return the messages of the stream protocol as they are stored, which only a
// stream can take.
func (s *Source) KeepStreamEncoding() {
	reader := *s.reader
	reader.unexpanded, s.reader = true, &reader
}

// NoTrashEntry returns the error for an entry that a vhost's trash does not have.
func NoTrashEntry(vhost string, id uint64) error {
	return failure.Errorf(fsm.NotFound, "NOT_FOUND - no entry %d in the trash of vhost '%s'; it may have ended or been deleted", id, vhost)
}

// Last returns the position of the last message so far, even if it has left, or 0.
func (s *Source) Last() uint64 {
	if len(s.parts) == 0 {
		return 0
	}
	p := s.parts[len(s.parts)-1]
	return p.Position(s.reader.Machine.LastSequence(p.Number))
}

// Bound returns an upper bound for Read that excludes all later messages.
func (s *Source) Bound() uint64 {
	if last := s.Last(); last < firstScheduled {
		return last
	}
	return firstIndexBound + s.reader.Machine.MessageIndex()
}

// from returns the parts that have the positions from one on.
func (s *Source) from(position uint64) []Part {
	return s.parts[sort.Search(len(s.parts), func(i int) bool { return position <= s.parts[i].end }):]
}

// Read is Reader.Read for the first part that has positions from one on. upto is a position or a result
// of Bound. The batch has the part's own sequences, except that Next is a position.
func (s *Source) Read(ctx context.Context, from, upto uint64, count int) (Part, Batch, error) {
	index := uint64(math.MaxUint64)
	if upto >= firstIndexBound && upto < firstScheduled {
		index, upto = upto-firstIndexBound, math.MaxUint64
	}
	parts := s.from(from)
	if len(parts) == 0 || upto <= parts[0].base {
		return Part{}, Batch{}, nil
	}
	p := parts[0]
	b, err := s.reader.Read(ctx, fsm.QueueInfo{Number: p.Number, Name: p.name, Vhost: p.vhost},
		from-min(from, p.base), upto-p.base, count)
	if later := slices.IndexFunc(b.Kept, func(k fsm.Kept) bool { return k.ID[0] > index }); later >= 0 {
		b.Kept, b.Next = b.Kept[:later], 0
	}
	if b.Next != 0 {
		b.Next = p.Position(b.Next)
	} else if len(parts) > 1 {
		b.Next = parts[1].Position(1)
	}
	return p, b, err
}

// Skip is like fsm.Machine.SkipKept, with positions.
func (s *Source) Skip(from, n uint64) (next, skipped uint64) {
	next = from
	for _, p := range s.from(from) {
		sequence, more := s.reader.Machine.SkipKept(p.Number, max(from, p.Position(1))-p.base, n-skipped)
		next, skipped = p.Position(sequence), skipped+more
		if skipped == n {
			break
		}
	}
	return next, skipped
}
