package dispatch

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/keyindex"
	"github.com/warrenmq/warren/broker/internal/leader/minheap"
	"github.com/warrenmq/warren/fsm"
)

// groups delivers a queue's messages by group (x-group-key). The recipient of a group's
// unacknowledged messages is its holder. While a group has a holder, its next messages go to that
// holder in order; otherwise they go to the next consumer in the round robin. A message whose
// holder is busy is set aside, so that other groups proceed. Guarded by the dispatcher's mu.
type groups struct {
	dispatcher *Dispatcher
	grouping   fsm.Grouping
	named      map[fsm.Group]*group // groups with unacknowledged messages or messages waiting for delivery
	bySequence map[uint64]*group    // the group of each unacknowledged message, by sequence
	free       groupHeap            // groups with waiting messages that any consumer may take
	waiting    map[holder]*groupHeap
	adopted    []Holding         // adopted deliveries whose groups are not known yet, by ascending sequence
	aside      int               // number of messages that were read but must wait for their group
	bytes      int               // estimated memory of those messages and their groups
	canTake    func(holder) bool // the argument of the last call of next
}

// holder is the recipient of a group's unacknowledged messages: a *Consumer, or the *Window of a
// get.
type holder any

// group tracks the messages that share a group key. A message without a key forms an unnamed group
// of its own.
type group struct {
	name      fsm.Group
	named     bool
	holder    holder        // recipient of the group's unacknowledged messages; nil if there are none
	unacked   int           // delivered messages whose settlement is not applied yet
	requeuing int           // requeues in flight, which suspend the group's deliveries
	aside     keyindex.List // the group's messages that wait for delivery
	heap      *groupHeap    // the heap that contains the group; nil if no message waits or a requeue is in flight
	index     int           // the group's position in its heap
}

// groupBytes estimates the memory of a group with waiting messages, apart from their list.
const groupBytes = 200

// changeAside calls change with a group's waiting messages, and updates what depends on them.
func (gs *groups) changeAside(g *group, change func(*keyindex.List)) {
	count := func(sign int) {
		gs.aside += sign * g.aside.Len()
		gs.bytes += sign * (g.aside.Bytes() + groupBytes*min(g.aside.Len(), 1))
	}
	count(-1)
	change(&g.aside)
	count(1)
	gs.reindex(g)
}

func newGroups(d *Dispatcher) *groups {
	grouping, ok := d.queue.Grouping()
	if !ok {
		return nil
	}
	return &groups{dispatcher: d, grouping: grouping, named: map[fsm.Group]*group{},
		bySequence: map[uint64]*group{}, waiting: map[holder]*groupHeap{}}
}

// takeGrouped takes the first deliverable message and returns it with its recipient. That is the
// consumer with unacknowledged messages of the same group, or else turn, the next consumer in the
// round robin. ok is false if there is no such message. The caller holds mu.
func (d *Dispatcher) takeGrouped(turn *Consumer) (m fsm.Message, to *Consumer, ok bool) {
	gs := d.groups
	g, m := gs.next(func(h holder) bool {
		c, ok := h.(*Consumer)
		return ok && (!d.single || d.active == c) && c.ready()
	})
	if g == nil {
		return m, nil, false
	}
	to = turn
	if g.holder != nil {
		to = g.holder.(*Consumer)
	}
	gs.assign(g, to, m.Sequence)
	return m, to, true
}

// next takes the first message whose group is not tied to a recipient, or whose recipient can take
// it according to canTake. Skipped messages are kept in their groups for later. g is nil if there
// is no such message.
func (gs *groups) next(canTake func(holder) bool) (g *group, m fsm.Message) {
	d := gs.dispatcher
	if d.frozen > 0 || d.readErr != nil && time.Now().Before(d.retryAt) {
		return nil, m
	}
	d.readErr, gs.canTake = nil, canTake
	if gs.adopted != nil && !gs.assignAdopted() {
		return nil, m
	}
	gs.setAsideRequeued()
	for steps, bytes := 0, 0; d.readErr == nil && !d.marks.waiting && !d.early.full; steps++ {
		if steps == scanCount || bytes > ReadAheadBytes {
			d.unfinished = true
			break
		}
		if g = gs.oldest(canTake); g != nil {
			if gs.takeAside(g, &m) {
				return g, m
			}
			continue
		}
		if !d.index.Resize(gs.bytes) {
			d.pruneIndex()
			if !d.index.Resize(gs.bytes) {
				break
			}
		}
		var ok bool
		if m, ok = d.take(); !ok {
			break
		}
		g = gs.groupOf(&m)
		if gs.isReady(g) && d.isMarked(&m) {
			return g, m
		}
		gs.setAside(g, m.Sequence)
		bytes += len(m.Body)
	}
	return nil, m
}

// isReady reports whether a new message of a group could be delivered now.
func (gs *groups) isReady(g *group) bool {
	return g.aside.Len() == 0 && g.requeuing == 0 && (g.holder == nil || gs.canTake(g.holder))
}

// mustSetAside reports whether an unread message would have to wait for its group.
func (gs *groups) mustSetAside(m *fsm.Message) bool {
	name, named := gs.grouping.Of(m)
	g := gs.named[name]
	return named && g != nil && !gs.isReady(g)
}

// nextAside predicts the next n deliveries of waiting messages. Each recipient gets an equal part.
func (gs *groups) nextAside(n int) []uint64 {
	next := gs.free.oldestAside(n)
	for _, waiting := range gs.waiting {
		next = append(next, waiting.oldestAside((n+len(gs.waiting)-1)/len(gs.waiting))...)
	}
	return next
}

// oldest returns the group whose waiting message is the oldest that can be delivered now, or nil.
func (gs *groups) oldest(canTake func(holder) bool) (g *group) {
	if len(gs.free.groups) > 0 {
		g = gs.free.groups[0]
	}
	for h, waiting := range gs.waiting {
		if oldest := waiting.groups[0]; (g == nil || oldest.aside.First() < g.aside.First()) && canTake(h) {
			g = oldest
		}
	}
	return g
}

// groupOf returns a message's group, creating it if necessary.
func (gs *groups) groupOf(m *fsm.Message) *group {
	name, named := gs.grouping.Of(m)
	if !named {
		return &group{}
	}
	g := gs.named[name]
	if g == nil {
		g = &group{name: name, named: true}
		gs.named[name] = g
	}
	return g
}

// setAside keeps a message until its group can be delivered.
func (gs *groups) setAside(g *group, sequence uint64) {
	gs.changeAside(g, func(l *keyindex.List) { l.Add(sequence) })
}

// takeAside reads a group's first waiting message into m. ok is false if the message is gone,
// expired, early, unreadable or not marked yet.
func (gs *groups) takeAside(g *group, m *fsm.Message) (ok bool) {
	d := gs.dispatcher
	read, live, err := d.reread(g.aside.First())
	if err != nil {
		d.readFailed(err)
		return false
	}
	if live {
		early, wait := d.passIfEarly(&read)
		if wait {
			return false
		}
		live = !early
	}
	if live && !d.isMarked(&read) && !d.isExpired(&read, true) {
		d.markNow(read.Sequence)
		return false
	}
	gs.changeAside(g, (*keyindex.List).RemoveFirst)
	if !live {
		return false
	}
	if d.isExpired(&read, true) {
		d.skipped.add(read.Sequence, d)
		return false
	}
	*m = read
	return true
}

// setAsideRequeued moves requeued messages from the reader to their groups.
func (gs *groups) setAsideRequeued() {
	d := gs.dispatcher
	for len(d.requeued) > 0 {
		m, live, err := d.reread(d.requeued[0])
		if err != nil {
			d.readFailed(err)
			return
		}
		sequence := bySequence.Pop(&d.requeued)
		if live {
			gs.setAside(gs.groupOf(&m), sequence)
		}
	}
}

// assign records the recipient of a delivered message, which ties the message's group to it.
func (gs *groups) assign(g *group, to holder, sequence uint64) {
	g.holder = to
	g.unacked++
	gs.bySequence[sequence] = g
	if g.named {
		gs.named[g.name] = g
	}
	gs.reindex(g)
}

// trackRequeue adjusts the count of requeues in flight for a message's group, which keeps later
// messages from overtaking it.
func (gs *groups) trackRequeue(sequence uint64, by int) {
	if g := gs.bySequence[sequence]; g != nil {
		g.requeuing += by
		gs.reindex(g)
	}
}

// settled records that a message's settlement was applied.
func (gs *groups) settled(sequence uint64, kind fsm.SettleKind) {
	g := gs.bySequence[sequence]
	if g == nil {
		return
	}
	delete(gs.bySequence, sequence)
	g.unacked--
	if g.unacked == 0 {
		g.holder = nil
	}
	if kind.Requeues() && g.requeuing > 0 {
		g.requeuing--
	}
	gs.reindex(g)
}

// reindex moves a group to the heap that matches its state, and forgets it if it is empty.
func (gs *groups) reindex(g *group) {
	var in *groupHeap
	switch {
	case g.aside.Len() == 0 || g.requeuing > 0:
	case g.holder == nil:
		in = &gs.free
	default:
		if in = gs.waiting[g.holder]; in == nil {
			in = &groupHeap{holder: g.holder}
			gs.waiting[g.holder] = in
		}
	}
	switch was := g.heap; {
	case was == in && in != nil:
		byOldestAside.Fix(in.groups, g.index)
	case was != in:
		if was != nil {
			byOldestAside.Remove(&was.groups, g.index)
			if len(was.groups) == 0 && was.holder != nil {
				delete(gs.waiting, was.holder)
			}
		}
		if in != nil {
			byOldestAside.Push(&in.groups, g)
		}
		g.heap = in
	}
	if g.named && g.unacked == 0 && g.aside.Len() == 0 {
		delete(gs.named, g.name)
	}
}

// groupHeap is a min-heap of groups, ordered by their oldest message that is waiting for delivery.
type groupHeap struct {
	groups []*group
	holder holder // the recipient that these groups wait for; nil if any consumer may take them
}

// oldestAside returns the n oldest waiting messages of the heap's groups.
func (h *groupHeap) oldestAside(n int) (sequences []uint64) {
	oldest := make([]*group, min(n, len(h.groups)))
	for i := range oldest {
		g := byOldestAside.Pop(&h.groups)
		oldest[i], sequences = g, g.aside.AppendLowest(sequences, n-i)
	}
	for _, g := range oldest {
		byOldestAside.Push(&h.groups, g)
	}
	slices.Sort(sequences)
	return sequences[:min(n, len(sequences))]
}

var byOldestAside = minheap.Order[*group]{
	Less:   func(a, b *group) bool { return a.aside.First() < b.aside.First() },
	Placed: func(g *group, i int) { g.index = i },
}
