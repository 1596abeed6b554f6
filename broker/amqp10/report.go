package amqp10

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const (
	// What a link keeps for reports, in bytes. A longer address is shortened, and longer filters are omitted.
	maxReportedAddress = 2 << 10
	maxReportedFilters = 8 << 10

	// Once a report has reportTextBytes of names, addresses and filters, it omits further filters and
	// shortens the other texts to shortTextBytes.
	reportTextBytes = 1 << 20
	shortTextBytes  = 32
)

// sessionReport and its parts have the keys of RabbitMQ's management API. Nodes exchange them.
type sessionReport struct {
	Channel              uint16           `json:"channel_number"`
	HandleMax            uint32           `json:"handle_max"`
	NextIncoming         uint32           `json:"next_incoming_id"`
	IncomingWindow       uint32           `json:"incoming_window"`
	NextOutgoing         uint32           `json:"next_outgoing_id"`
	RemoteIncomingWindow uint32           `json:"remote_incoming_window"`
	RemoteOutgoingWindow uint32           `json:"remote_outgoing_window"`
	Unsettled            int              `json:"outgoing_unsettled_deliveries"`
	Incoming             []inboundReport  `json:"incoming_links"`
	Outgoing             []outboundReport `json:"outgoing_links"`
}

type linkReport struct {
	Handle        uint32 `json:"handle"`
	Name          string `json:"link_name"`
	DeliveryCount uint32 `json:"delivery_count"`
	Credit        uint32 `json:"credit"`
}

type inboundReport struct {
	linkReport
	Address     *string `json:"target_address"`
	SettleMode  string  `json:"snd_settle_mode"`
	MaxSize     uint64  `json:"max_message_size"`
	Unconfirmed uint32  `json:"unconfirmed_messages"`
	Coordinator bool    `json:"coordinator,omitempty"` // a Warren extension
}

type outboundReport struct {
	linkReport
	Address  string         `json:"source_address"`
	Queue    string         `json:"queue_name"`
	Settled  bool           `json:"send_settled"`
	MaxSize  sizeLimit      `json:"max_message_size"`
	Filters  []filterReport `json:"filter"`
	TimedOut bool           `json:"consumer_timeout"` // never set, because a timeout closes the connection

	encodedFilters amqp10.Value
}

type filterReport struct {
	Name       json.RawMessage `json:"name"`
	Descriptor json.RawMessage `json:"descriptor"`
	Value      json.RawMessage `json:"value"`
}

// sizeLimit is a number of bytes, or 0 for no limit.
type sizeLimit uint64

// MarshalJSON implements json.Marshaler.
func (s sizeLimit) MarshalJSON() ([]byte, error) {
	if s == 0 {
		return json.Marshal("unlimited")
	}
	return json.Marshal(uint64(s))
}

// announcedWindow is the client's outgoing window, as of the transfer ID from.
type announcedWindow struct{ from, frames uint32 }

// linkTerms is what only reports need of the server's attach.
type linkTerms struct {
	address    string
	filters    amqp10.Value
	settleMode uint32
}

var settleModes = [...]string{amqp10.Unsettled: "unsettled", amqp10.Settled: "settled", amqp10.Mixed: "mixed"}

func termsOf(reply *amqp10.Attach) linkTerms {
	t := linkTerms{settleMode: reply.SenderSettleMode.Or(amqp10.Mixed)}
	var source amqp10.Source
	var address []byte
	if reply.Receiver {
		address = reply.Target.Field(0).Bytes() // none for a coordinator
	} else if amqp10.Decode(reply.Source, &source) == nil {
		address = source.Address.Bytes()
	}
	t.address = shorten(string(address), maxReportedAddress)
	if len(source.Filter) <= maxReportedFilters {
		t.filters = bytes.Clone(source.Filter)
	}
	return t
}

func shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "…"
}

// connectionKey includes the user, because clients behind different proxies can have the same name.
type connectionKey struct{ name, user string }

// register lets Sessions find the connection.
func (n *connection) register(user string) (unregister func()) {
	client := n.Describe(broker.Client{})
	key := connectionKey{client.Label(), user}
	n.server.connections.Store(key, n)
	return func() { n.server.connections.CompareAndDelete(key, n) }
}

// Sessions returns the sessions and attached links of a user's connection as a JSON array, or JSON's
// null if this node has no such connection.
func (s *Server) Sessions(name, user string) []byte {
	var sessions []sessionReport
	if n, found := s.connections.Load(connectionKey{name, user}); found {
		sessions = n.(*connection).report()
	}
	text, _ := json.Marshal(sessions) // cannot fail: the raw values are valid
	return text
}

// report holds mu only while it copies the state of one session.
func (n *connection) report() []sessionReport {
	reports, budget := []sessionReport{}, textBudget(reportTextBytes)
	for i := range maxSessions {
		n.mu.Lock()
		s := n.sessions[i]
		if s == nil || s.stopped {
			n.mu.Unlock()
			continue
		}
		r := s.report()
		n.mu.Unlock()
		r.Unsettled = s.unsettled.size()
		r.finish(&budget)
		reports = append(reports, r)
	}
	return reports
}

func (u *unsettledSet) size() int {
	u.lock()
	defer u.mu.Unlock()
	return len(u.byID)
}

// report needs the connection's mu.
func (s *session) report() sessionReport {
	r := sessionReport{Channel: s.number, HandleMax: maxLinks - 1, NextIncoming: s.nextIncoming,
		NextOutgoing: s.window.nextTransfer, RemoteIncomingWindow: s.window.frames,
		RemoteOutgoingWindow: remaining(s.nextIncoming, s.announced.from, s.announced.frames),
		Incoming:             []inboundReport{}, Outgoing: []outboundReport{}}
	if !s.paused {
		r.IncomingWindow = openWindow
	}
	for _, l := range s.publishers {
		if l.state == attached {
			r.Incoming = append(r.Incoming, l.report())
		}
	}
	for _, l := range s.consumers {
		if l.state == attached {
			r.Outgoing = append(r.Outgoing, l.report())
		}
	}
	return r
}

func (l *inbound) report() inboundReport {
	r := inboundReport{linkReport: linkReport{l.handle, l.name, l.count, l.credit}, Unconfirmed: l.pending,
		SettleMode: settleModes[l.terms.settleMode], MaxSize: l.session.conn.server.config.MaxMessage,
		Coordinator: l.kind == coordinatorTarget}
	if l.terms.address != "" {
		r.Address = new(l.terms.address)
	}
	return r
}

func (l *outbound) report() outboundReport {
	return outboundReport{linkReport: linkReport{l.handle, l.name, l.credit.count(), l.credit.left()},
		Address: l.terms.address, Queue: l.queue, Settled: l.settled, MaxSize: sizeLimit(l.maxSize),
		encodedFilters: l.terms.filters}
}

// finish sorts the links, decodes their filters and charges their texts to the budget.
func (r *sessionReport) finish(budget *textBudget) {
	slices.SortFunc(r.Incoming, func(a, b inboundReport) int { return cmp.Compare(a.Handle, b.Handle) })
	slices.SortFunc(r.Outgoing, func(a, b outboundReport) int { return cmp.Compare(a.Handle, b.Handle) })
	for i := range r.Incoming {
		budget.fit(&r.Incoming[i].Name, r.Incoming[i].Address)
	}
	for i := range r.Outgoing {
		l := &r.Outgoing[i]
		budget.fit(&l.Name, &l.Address, &l.Queue)
		l.Filters = budget.decodeFilters(l.encodedFilters)
	}
}

// textBudget is what remains of reportTextBytes.
type textBudget int

func (b *textBudget) fit(texts ...*string) {
	for _, text := range texts {
		if text != nil {
			*text = shorten(*text, max(int(*b), shortTextBytes))
			*b -= textBudget(len(*text))
		}
	}
}

func (b *textBudget) decodeFilters(filters amqp10.Value) []filterReport {
	list := []filterReport{}
	for name, filter := range filters.Pairs() {
		if *b <= 0 {
			break
		}
		descriptor, value := filter.Unwrap()
		if value.Kind() == amqp10.Map {
			var pairs []amqp10.Value
			for k, v := range value.Pairs() {
				pairs = append(pairs, amqp10.Map.Of(amqp10.String.Text("key"), k, amqp10.String.Text("value"), v))
			}
			value = amqp10.List.Of(pairs...)
		}
		f := filterReport{name.JSON(), descriptor.JSON(), value.JSON()}
		*b -= textBudget(len(f.Name) + len(f.Descriptor) + len(f.Value))
		list = append(list, f)
	}
	return list
}
