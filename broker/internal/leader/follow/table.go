package follow

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// maxFollowed is the number of stored copies that all outputs together follow. A copy counts once
// more for each weightBytes of its message's texts.
const (
	maxFollowed = 1 << 16
	weightBytes = 256
)

// message is what an output remembers of a message since it was last routed.
type message struct {
	exchange, key, id, expiration string
	correlation                   string       // set only by a trace whose user may read the properties
	context                       traceContext // for spans, the parent is the route's span if there is one
	label                         [2]uint64
	shown                         bool // the trace has shown its content
}

func newMessage(s *step) *message {
	properties := amqp091.PropertyBytes(s.Message.Properties)
	id, _ := properties.Value(amqp091.PropertyMessageID)
	expiration, _ := properties.Value(amqp091.PropertyExpiration)
	return &message{exchange: s.Message.Exchange, key: s.Message.RoutingKey, id: string(id), expiration: string(expiration),
		context: contextOf(properties), label: s.label}
}

func (m *message) weight() int {
	return 1 + (len(m.exchange)+len(m.key)+len(m.id)+len(m.correlation)+len(m.expiration))/weightBytes
}

// entry is a followed copy of a message.
type entry struct {
	*message
	copyID     [2]uint64
	since      time.Time // of its last step; zero if that was not seen
	cause      string    // of its next settlement; see Hub.Explain
	deliveries uint32    // earlier failed ones
	rounds     uint8     // its deliveries and routings, up to freeRounds
	delivered  bool
	dying      bool
}

// event returns what s means for the entry.
func (e *entry) event(s *step) fsm.MessageEvent {
	if e.cause != "" && (s.Event == fsm.MessageAcknowledged || s.Event == fsm.MessageRejected) {
		return fsm.MessageDropped
	}
	return s.Event
}

// table holds the entries of one output, by queue number and sequence. The zero value is empty.
type table struct {
	queues map[uint64]*queueEntries
	weight int
}

type queueEntries struct {
	vhost   uint64
	entries map[uint64]*entry // nil while there are none, so that a drained queue holds no memory
	weight  int
	// first is the sequence from which the output has seen all arrivals, or 0 if it has seen none.
	first    uint64
	deleted  bool               // the remaining entries await dead-lettering
	examined fsm.Run            // consecutive messages whose deliveries a trace has seen
	gaps     []fsm.MessageEvent // those for which a trace has reported a gap
}

// isTracked reports whether a copy has a step that ends it. Those in streams and direct replies do not.
func isTracked(p fsm.MessagePlace, sequence uint64) bool { return sequence != 0 && !p.Stream }

func (t *table) queue(vhost, number uint64) *queueEntries {
	q := t.queues[number]
	if q == nil {
		if q = (&queueEntries{vhost: vhost}); t.queues == nil {
			t.queues = map[uint64]*queueEntries{}
		}
		t.queues[number] = q
	}
	return q
}

// noteArrivals must be called for each routed message, followed or not.
func (t *table) noteArrivals(s *step) {
	for _, o := range s.Outcomes {
		if isTracked(o.Place, o.Sequence) {
			q := t.queue(s.Vhost.Number, o.Place.Queue)
			q.first = cmp.Or(q.first, o.Sequence)
		}
	}
}

// sawArrival reports whether the output has already decided whether to follow a copy.
func (t *table) sawArrival(p fsm.MessagePlace, sequence uint64) bool {
	q := t.queues[p.Queue]
	return q != nil && q.first != 0 && sequence >= q.first
}

// noteDelivery must be called for each delivery in a trace, followed or not.
func (t *table) noteDelivery(s *step) {
	if at := s.Message.Sequence; isTracked(s.Place, at) {
		if r := &t.queue(s.Vhost.Number, s.Place.Queue).examined; r.From == 0 || at == r.To+1 {
			r.From, r.To = cmp.Or(r.From, at), at
		}
	}
}

// examinedAll reports whether a trace has certainly seen the content of each message in runs.
func (q *queueEntries) examinedAll(runs []fsm.Run) bool {
	return !slices.ContainsFunc(runs, func(r fsm.Run) bool {
		if q.first != 0 {
			r.To = min(r.To, q.first-1)
		}
		return r.From <= r.To && (r.From < q.examined.From || r.To > q.examined.To)
	})
}

// firstGap returns true once for each event.
func (q *queueEntries) firstGap(event fsm.MessageEvent) bool {
	if slices.Contains(q.gaps, event) {
		return false
	}
	q.gaps = append(q.gaps, event)
	return true
}

func (t *table) get(p fsm.MessagePlace, sequence uint64) *entry {
	if q := t.queues[p.Queue]; q != nil {
		return q.entries[sequence]
	}
	return nil
}

// put adds a new entry, if its place has tracked copies.
func (t *table) put(vhost uint64, p fsm.MessagePlace, sequence uint64, e *entry) {
	if !isTracked(p, sequence) {
		return
	}
	q := t.queue(vhost, p.Queue)
	if q.entries == nil {
		q.entries = map[uint64]*entry{}
	}
	q.entries[sequence] = e
	q.weight, t.weight = q.weight+e.weight(), t.weight+e.weight()
}

func (t *table) remove(q *queueEntries, sequence uint64) {
	w := q.entries[sequence].weight()
	q.weight, t.weight = q.weight-w, t.weight-w
	delete(q.entries, sequence)
	if len(q.entries) == 0 {
		q.entries = nil
	}
}

// takeSource removes and returns the entry that a routed message has left, or nil.
func (t *table) takeSource(s *step) (e *entry) {
	if len(s.Runs) > 0 {
		if e = t.get(s.Place, s.Runs[0].From); e != nil {
			t.remove(t.queues[s.Place.Queue], s.Runs[0].From)
			t.forgetDeleted(s)
		}
	}
	return e
}

// apply calls visit for each entry that a step without a message concerns, in order, and then
// updates or removes the entry. It returns their number.
func (t *table) apply(s *step, visit func(*entry)) (n uint64) {
	q := t.queues[s.Place.Queue]
	if q == nil {
		return 0
	}
	for _, sequence := range q.within(s.Runs) {
		e := q.entries[sequence]
		if e.dying || contains(s.Kept, sequence) {
			continue
		}
		n++
		if s.Event == explained {
			e.cause = s.Reason
			continue
		}
		visit(e)
		e.since, e.cause, e.delivered, e.dying = s.time, "", false, s.Dying
		if !s.Dying && s.Event != fsm.MessageRequeued {
			t.remove(q, sequence)
		}
	}
	return n
}

// forgetDeleted forgets the queue of s once it is deleted and has no entries. It must follow apply.
func (t *table) forgetDeleted(s *step) {
	if q := t.queues[s.Place.Queue]; q != nil {
		if q.deleted = q.deleted || s.PlaceDeleted; q.deleted && q.entries == nil {
			delete(t.queues, s.Place.Queue)
		}
	}
}

// within returns the ascending sequences of the entries in runs. It scans the shorter of the two.
func (q *queueEntries) within(runs []fsm.Run) (sequences []uint64) {
	budget := uint64(len(q.entries))
	for _, r := range runs {
		if r.To-r.From >= budget {
			sequences = slices.DeleteFunc(slices.Collect(maps.Keys(q.entries)), func(at uint64) bool { return !contains(runs, at) })
			slices.Sort(sequences)
			break
		}
		budget -= r.To - r.From + 1
		for i := range r.To - r.From + 1 {
			if q.entries[r.From+i] != nil {
				sequences = append(sequences, r.From+i)
			}
		}
	}
	return sequences
}

func contains(runs []fsm.Run, sequence uint64) bool {
	i, _ := slices.BinarySearchFunc(runs, sequence, func(r fsm.Run, at uint64) int { return cmp.Compare(r.To, at) })
	return i < len(runs) && runs[i].From <= sequence
}

// shrink enforces the table's share of maxFollowed, and returns the number of forgotten entries. It
// forgets the largest queues of the largest vhosts, so that one backlog does not displace other traffic.
func (t *table) shrink(outputs int) (forgotten int) {
	limit := maxFollowed / outputs
	if t.weight <= limit {
		return 0
	}
	vhosts := map[uint64]int{}
	for _, q := range t.queues {
		vhosts[q.vhost] += q.weight
	}
	for _, number := range slices.SortedFunc(maps.Keys(t.queues), func(a, b uint64) int {
		p, q := t.queues[a], t.queues[b]
		return cmp.Or(vhosts[q.vhost]-vhosts[p.vhost], q.weight-p.weight)
	}) {
		if q := t.queues[number]; t.weight > limit/4*3 {
			forgotten, t.weight = forgotten+len(q.entries), t.weight-q.weight
			delete(t.queues, number)
		}
	}
	return forgotten
}
