package follow

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/fsm"
)

// Client identifies a connection in a trace. It is immutable.
type Client struct {
	Name     string `json:"name,omitempty"`
	User     string `json:"user"`
	Peer     string `json:"peer"`
	Protocol string `json:"protocol"`

	vhost fsm.VhostInfo
}

// NewClient shortens the name, which the client has chosen.
func NewClient(vhost fsm.VhostInfo, name, user, peer, protocol string) *Client {
	return &Client{Name: name[:min(len(name), fsm.MaxNameBytes)], User: user, Peer: peer, Protocol: protocol, vhost: vhost}
}

// Proposing precedes the proposal of a log entry. client returns the submitter of a command, or nil.
func (h *Hub) Proposing(number uint64, commands int, client func(command int) *Client) {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := &h.batches[number%uint64(len(h.batches))]
	b.number, b.proposed, b.clients = number, time.Now(), b.clients[:0]
	for i := 0; i < commands && len(h.traces) > 0; i++ {
		b.clients = append(b.clients, client(i))
	}
}

// applied implements fsm.Watch.Report.
func (h *Hub) applied(number uint64, steps []fsm.MessageStep) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, b := time.Now(), h.batches[number%uint64(len(h.batches))]
	if b.number != number { // it was proposed before the first output began
		b = batch{proposed: now}
	}
	for i := range steps {
		s := step{MessageStep: steps[i], began: b.proposed, time: now}
		// A limit of the queue ends a message, whichever client's command has triggered it.
		if s.Command < len(b.clients) && s.Event != fsm.MessageDropped && s.Event != fsm.MessageExpired {
			s.client = b.clients[s.Command]
		}
		if s.Message != nil {
			convert.Expand(s.Message, s.Place.Name)
			s.bodyBytes, s.label = len(s.Message.Body), h.labelOf(s.Outcomes)
		}
		h.add(&s)
	}
}

// labelOf returns step.label. The caller holds mu.
func (h *Hub) labelOf(outcomes []fsm.MessageOutcome) [2]uint64 {
	for _, o := range outcomes {
		if o.Sequence != 0 {
			return o.ID
		}
	}
	h.serial++
	return [2]uint64{0, h.serial}
}

// wants reports, without locking, whether an output may want a message of the client's vhost.
func (h *Hub) wants(c *Client, properties []byte) bool {
	w := h.watch.Load()
	if w == nil {
		return false
	}
	_, all := w.Vhosts[c.vhost.Number]
	return all || w.Selects != nil && isSampled(properties)
}

// report adds steps of one message that the log does not contain.
func (h *Hub) report(label [2]uint64, steps ...step) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if label[0] == 0 {
		label = h.labelOf(nil)
	}
	for now, i := time.Now(), 0; i < len(steps); i++ {
		s := &steps[i]
		s.Vhost, s.began, s.time, s.label = s.client.vhost, now, now, label
		h.add(s)
	}
}

// Delivered reports a delivery. consumer is its tag, or "" for a get.
func (h *Hub) Delivered(to *Client, consumer string, queue fsm.MessagePlace, m *fsm.Message) {
	if h.wants(to, m.Properties) {
		h.report(m.ID, step{MessageStep: fsm.MessageStep{Event: delivered, Place: queue, Message: new(*m)},
			client: to, consumer: consumer, bodyBytes: len(m.Body)})
	}
}

// DeliveredLocally reports the messages that a consumer's own node has sent since the last call, of which
// the leader knows only their number and the last sequence that the node has read.
func (h *Hub) DeliveredLocally(to *Client, consumer string, stream fsm.MessagePlace, count, last uint64) {
	if h.wants(to, nil) {
		h.report([2]uint64{}, step{client: to, consumer: consumer, MessageStep: fsm.MessageStep{Event: delivered, Place: stream,
			Runs: []fsm.Run{{From: 1, To: last}}, Count: count, Reason: "over the stream protocol"}})
	}
}

// Explain precedes a settlement that the broker makes for a client. Unless that requeues the messages,
// they count as dropped.
func (h *Hub) Explain(of *Client, queue uint64, runs []fsm.Run, reason string) {
	if h.Active() && len(runs) > 0 {
		h.report([2]uint64{}, step{client: of,
			MessageStep: fsm.MessageStep{Event: explained, Reason: reason, Place: fsm.MessagePlace{Queue: queue}, Runs: runs}})
	}
}

// Refused reports a publish that does not reach the log.
func (h *Hub) Refused(by *Client, exchange, key string, properties []byte, reason string) {
	if h.wants(by, properties) {
		h.report([2]uint64{}, step{client: by, bodyBytes: -1, MessageStep: fsm.MessageStep{Event: fsm.MessagePublished,
			Message:  &fsm.Message{Exchange: exchange, RoutingKey: key, Properties: properties},
			Outcomes: []fsm.MessageOutcome{{Event: fsm.MessageRefused, Reason: reason}}}})
	}
}

// Discarded reports a publish that is known only by address: its exchange and key, or a prefix of those.
func (h *Hub) Discarded(by *Client, event fsm.MessageEvent, reason string, address []string) {
	if h.wants(by, nil) {
		var names [2]string
		parts := copy(names[:], address)
		h.report([2]uint64{}, step{client: by, addressParts: parts, MessageStep: fsm.MessageStep{Event: discarded,
			Message:  &fsm.Message{Exchange: names[0], RoutingKey: names[1]},
			Outcomes: []fsm.MessageOutcome{{Event: event, Reason: reason}}}})
	}
}

// Replied reports a direct reply through the named pseudo-queue. to is nil if it was not delivered:
// because of the refusal or, if that is "", because the requester is gone.
func (h *Hub) Replied(by, to *Client, queue string, m *fsm.Message, refusal string) {
	if !h.wants(by, m.Properties) && (to == nil || !h.wants(to, nil)) {
		return
	}
	place := fsm.MessagePlace{Name: queue}
	steps := []step{{MessageStep: fsm.MessageStep{Event: fsm.MessagePublished, Message: new(*m)}, client: by, bodyBytes: len(m.Body)}}
	switch {
	case to != nil:
		steps = append(steps, steps[0])
		steps[1].Event, steps[1].Place, steps[1].client = delivered, place, to
	case refusal != "":
		steps[0].Outcomes = []fsm.MessageOutcome{{Event: fsm.MessageRefused, Reason: refusal, Place: place}}
	default:
		steps[0].Outcomes = []fsm.MessageOutcome{{Event: fsm.MessageUnroutable, Reason: "the requester is gone", Place: place}}
	}
	h.report([2]uint64{}, steps...)
}
