package follow

import (
	"bytes"
	"strings"
	"time"
	"unsafe"

	"github.com/warrenmq/warren/fsm"
)

// The outputs share maxBytes of steps equally. One that has stalled may still hold an earlier, larger
// share, so reservedBytes are kept for each of the others.
const (
	maxBytes      = 16 << 20
	reservedBytes = 256 << 10
	sharedBytes   = maxBytes - (maxTraces+1)*reservedBytes
)

// The events that the state machine does not report.
const (
	delivered fsm.MessageEvent = "delivered"
	discarded fsm.MessageEvent = "discarded" // see Hub.Discarded; shown as a publish or a gap
	explained fsm.MessageEvent = "explained" // see Hub.Explain; not shown
)

// step is immutable once it is in an inbox.
type step struct {
	fsm.MessageStep
	began, time  time.Time
	client       *Client
	consumer     string
	addressParts int       // of a discarded message: 1 if only its exchange is known, and 2 with its key
	bodyBytes    int       // before the body was cut; -1 if unknown
	label        [2]uint64 // the ID of the first copy, or else 0 and a serial number
}

// size estimates the memory of a clone, including what the allocator rounds up.
func (s *step) size(body int) int {
	n := int(unsafe.Sizeof(*s)) + len(s.Reason) + (cap(s.Runs)+cap(s.Kept))*int(unsafe.Sizeof(fsm.Run{})) +
		cap(s.Outcomes)*int(unsafe.Sizeof(fsm.MessageOutcome{}))
	for i := range s.Outcomes {
		n += len(s.Outcomes[i].Reason)
	}
	for _, m := range [...]*fsm.Message{s.Message, s.Original} {
		if m != nil {
			n += int(unsafe.Sizeof(*m)) + len(m.Exchange) + len(m.RoutingKey) + len(m.Properties) + min(len(m.Body), body)
		}
	}
	return n + n/4
}

// cloneMessage copies a message out of pooled memory, with at most body bytes of its body.
func cloneMessage(m *fsm.Message, body int) *fsm.Message {
	if m == nil {
		return nil
	}
	return &fsm.Message{Sequence: m.Sequence, ID: m.ID, DeliveryCount: m.DeliveryCount,
		Exchange: strings.Clone(m.Exchange), RoutingKey: strings.Clone(m.RoutingKey),
		Properties: bytes.Clone(fsm.StripBCC(m.Properties)), Body: bytes.Clone(m.Body[:min(len(m.Body), body)])}
}

// arrivals is what an output has received since it last asked.
type arrivals struct {
	steps    []*step
	lost     int // steps that did not fit, all later than steps
	lostFrom time.Time
	outputs  int // the current number of outputs, which share the limits
}

// inbox holds the steps of one output. Hub.mu guards it.
type inbox struct {
	arrivals
	bytes int           // of the waiting and the taken steps
	taken int           // bytes of the steps that take returned last
	ready chan struct{} // capacity 1; receives a value when take has something to do
}

func newInbox() *inbox { return &inbox{ready: make(chan struct{}, 1)} }

func (in *inbox) signal() {
	select {
	case in.ready <- struct{}{}:
	default:
	}
}

func (h *Hub) outputs() int {
	if h.spans != nil {
		return len(h.traces) + 1
	}
	return max(len(h.traces), 1)
}

// add passes a copy of s to the outputs that want it. The caller holds mu.
func (h *Hub) add(s *step) {
	inboxes, body := make([]*inbox, 0, maxTracesInVhost+1), 0
	for _, t := range h.traces {
		if t.vhost == s.Vhost.Number {
			inboxes, body = append(inboxes, t.inbox), max(body, t.query.Body)
		}
	}
	if h.spans != nil && h.concernsSpans(s) {
		inboxes = append(inboxes, h.spans)
	}
	var clone *step
	for _, in := range inboxes {
		in.signal()
		size := s.size(body)
		if own := in.bytes + size; in.lost > 0 || own > sharedBytes/h.outputs() || own > reservedBytes && h.bytes+size > sharedBytes {
			in.lost++
			if in.lost == 1 {
				in.lostFrom = s.time
			}
			h.env.Dropped.Add(1)
			continue
		}
		if clone == nil {
			clone = new(*s)
			clone.Message, clone.Original = cloneMessage(s.Message, body), cloneMessage(s.Original, 0)
		}
		in.steps, in.bytes, h.bytes = append(in.steps, clone), in.bytes+size, h.bytes+size
	}
}

// concernsSpans keeps the traffic of queues without sampled messages out of the inbox of spans.
func (h *Hub) concernsSpans(s *step) bool {
	if s.Message == nil {
		last, found := h.sampled[s.Place.Queue]
		if s.PlaceDeleted {
			delete(h.sampled, s.Place.Queue)
		}
		return found && (s.PlaceDeleted || s.Runs[0].From <= last)
	}
	if !isSampled(s.Message.Properties) {
		return false
	}
	note := func(p fsm.MessagePlace, sequence uint64) {
		if isTracked(p, sequence) {
			h.sampled[p.Queue] = max(h.sampled[p.Queue], sequence)
		}
	}
	note(s.Place, s.Message.Sequence)
	for _, o := range s.Outcomes {
		note(o.Place, o.Sequence)
	}
	return true
}

// take returns an inbox's arrivals, which count towards its limit until the next call.
func (h *Hub) take(in *inbox) arrivals {
	h.mu.Lock()
	defer h.mu.Unlock()
	in.bytes, h.bytes = in.bytes-in.taken, h.bytes-in.taken
	a := in.arrivals
	in.arrivals, in.taken, a.outputs = arrivals{}, in.bytes, h.outputs()
	if in.taken > 0 {
		in.signal()
	}
	return a
}
