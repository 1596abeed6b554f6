package producer

import "maps"

// Unscoped stands for the vhost of a producer that was recorded without one. Its outcomes apply to
// every vhost.
const Unscoped = 0

// Estimates of memory, in bytes. They decide what is dropped, so a change needs a feature level.
const (
	producerBytes = 320
	runBytes      = 48
	// minShare is what Shrink leaves to any vhost. It exceeds the size of the largest producer.
	minShare = 4 << 20
)

// scope holds the producers of one vhost. It exists only while there are any.
type scope struct {
	vhost  uint64
	byID   map[string]*Producer
	ring   Producer // sentinel of the inScope ring
	bytes  int
	inHeap int // position in Table.bySize
}

func (s *scope) oldest() *Producer { return s.ring.links[inScope].next }

// Before puts the largest scope first. Ties go to the newest vhost.
func (s *scope) Before(o *scope) bool {
	return s.bytes > o.bytes || s.bytes == o.bytes && s.vhost > o.vhost
}

func (s *scope) SetPosition(position int) { s.inHeap = position }

// openScope returns the scope of a vhost, which it creates if necessary.
func (t *Table) openScope(vhost uint64) *scope {
	s := t.scopes[vhost]
	if s == nil {
		if t.scopes == nil {
			t.scopes = make(map[uint64]*scope)
		}
		s = &scope{vhost: vhost, byID: make(map[string]*Producer)}
		t.scopes[vhost] = s
		t.unscoped = t.scopes[Unscoped]
		t.bySize.Push(s)
	}
	return s
}

// account adds producers and runs, which may be negative, to the totals.
func (t *Table) account(s *scope, producers, runs int) {
	t.count, t.runs = t.count+producers, t.runs+runs
	s.bytes += producers*producerBytes + runs*runBytes
	if s.bytes > 0 {
		t.bySize.Fix(s.inHeap)
		return
	}
	t.bySize.Remove(s.inHeap)
	delete(t.scopes, s.vhost)
	t.unscoped = t.scopes[Unscoped]
}

// Bytes estimates the memory of a vhost's producers.
func (t *Table) Bytes(vhost uint64) uint64 {
	if s := t.scopes[vhost]; s != nil {
		return uint64(s.bytes)
	}
	return 0
}

// Shrink drops the least recently used producers of a vhost until they fit limit bytes or minShare.
func (t *Table) Shrink(vhost, limit uint64) { t.dropAbove(vhost, max(limit, minShare)) }

// DeleteVhost drops all producers of a vhost.
func (t *Table) DeleteVhost(vhost uint64) { t.dropAbove(vhost, 0) }

func (t *Table) dropAbove(vhost, bytes uint64) {
	s := t.scopes[vhost]
	if s == nil {
		return
	}
	before := len(s.byID)
	for uint64(s.bytes) > bytes {
		t.drop(s.oldest())
	}
	if len(s.byID) < before/2 { // a map never frees its unused slots
		s.byID = maps.Collect(maps.All(s.byID))
	}
}

// History is what a Table knows about an ID in a vhost. It is valid until the table changes.
type History struct {
	own      *Producer
	unscoped *Producer // never modified through a vhost, so that it expires
}

// Find returns the history of an ID, which is empty if the ID is unknown.
func (t *Table) Find(vhost uint64, id []byte) (h History) {
	if t.unscoped != nil {
		h.unscoped = t.unscoped.byID[string(id)]
	}
	if vhost == Unscoped {
		return History{own: h.unscoped}
	}
	if s := t.scopes[vhost]; s != nil {
		h.own = s.byID[string(id)]
	}
	return h
}

// Highest returns the highest sequence that took effect, or 0.
func (h History) Highest() (highest uint64) {
	if h.own != nil {
		highest = h.own.highest
	}
	if h.unscoped != nil {
		highest = max(highest, h.unscoped.highest)
	}
	return highest
}

// Outcome returns the number of queues that the publish with this sequence reached. ok is false if
// that publish has not taken effect.
func (h History) Outcome(sequence uint64) (routed uint32, ok bool) {
	if h.own != nil {
		routed, ok = h.own.outcome(sequence)
	}
	if !ok && h.unscoped != nil {
		return h.unscoped.outcome(sequence)
	}
	return routed, ok
}
