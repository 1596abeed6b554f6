package broker

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
)

// Name returns an identifier of the connection that is unique within the cluster.
func (s *Session) Name() string { return sessionName(s.ID) }

func sessionName(id fsm.Session) string { return fmt.Sprintf("%d-%d", id.Term, id.Number) }

// Label returns the connection's name for operators, in the form "peer -> local".
func (c *Client) Label() string { return c.Peer + " -> " + c.Local }

// SetTLS sets the fields that describe the client's TLS connection.
func (c *Client) SetTLS(info *netio.TLSInfo) {
	cert := &info.Certificate
	c.TLS, c.Cipher = info.Version, info.Cipher
	c.CertSubject, c.CertIssuer, c.CertValidity = cert.Subject, cert.Issuer, cert.Validity
}

// The values of ConnectionRow.State.
const (
	StateRunning  = "running"
	StateBlocking = "blocking" // a resource alarm would block the connection's next publish
	StateBlocked  = "blocked"  // a resource alarm is blocking one of the connection's publishes
	StateFlow     = "flow"     // publishes wait, or have just waited, for another reason
	StateClosing  = "closing"
)

// ConnectionRow describes a connection.
type ConnectionRow struct {
	Name, Vhost string
	Client      Client
	State       string
	Wait        string // the reason for StateBlocked or StateFlow, as in Stats.PublishWaitSeconds
	Channels    int
	Connected   int64 // Unix milliseconds

	session *Session
}

func (s *Session) row() ConnectionRow {
	s.mu.Lock()
	defer s.mu.Unlock()
	state, wait := StateRunning, waits.None
	throttling := s.waits.Throttling()
	switch {
	case s.closed:
		state = StateClosing
	case s.waits.IsWaiting(waits.Alarm):
		state, wait = StateBlocked, waits.Alarm
	case s.flow.Blocked():
		state = StateBlocking
	case throttling != waits.None:
		state, wait = StateFlow, throttling
	case s.admission.Paced():
		state, wait = StateFlow, waits.NearAlarm
	}
	return ConnectionRow{Name: s.Name(), Vhost: s.Vhost.Name, Client: s.Client, State: state, Wait: wait.String(),
		Channels: s.channels.Len(), Connected: s.Connected.UnixMilli(), session: s}
}

// Connections lists the connections of all vhosts whose client name or address contains filter.
// Without the monitoring tag, a user sees only its own.
func (s *Session) Connections(filter string) []ConnectionRow {
	return listing.Collect(s.ListConnections(filter))
}

// ListConnections is like Connections, but builds only the rows that are read.
func (s *Session) ListConnections(filter string) fsm.Listing[ConnectionRow] {
	return s.leadership.connections(func(other *Session) bool {
		c := &other.Client
		return (contains(c.Name, filter) || contains(c.Peer, filter)) && s.permit.Access().SeesConnectionsOf(c.User)
	})
}

// Connections lists all connections of the cluster. It fails with NotLeader or NoLeader if this
// node is not serving.
func (b *Broker) Connections() ([]ConnectionRow, error) {
	l := b.serving()
	if l == nil {
		return nil, b.Refusal()
	}
	return listing.Collect(l.connections(AnyConnection)), nil
}

// CloseSession ends a connection on an operator's request. The front end sends reason to the client
// and closes the connection. name is a Session.Name or a Client.Label. It fails with NotFound if no
// connection matches, and with NotLeader or NoLeader if this node is not serving.
func (b *Broker) CloseSession(name, reason string) error {
	l := b.serving()
	if l == nil {
		return b.Refusal()
	}
	n, err := l.endSessions(reason, func(s *Session) bool { return s.isNamed(name) })
	if n == 0 {
		return noConnection(name)
	}
	return err
}

func (s *Session) isNamed(name string) bool {
	if strings.Contains(name, " -> ") {
		return strings.HasPrefix(name, s.Client.Peer) && s.Client.Label() == name
	}
	return s.Name() == name
}

func noConnection(name string) error {
	return errorf(fsm.NotFound, "NOT_FOUND - no connection '%s'", name)
}

// CloseConnection is Broker.CloseSession on behalf of the session's user. Closing another user's
// connection needs the administrator tag.
func (s *Session) CloseConnection(name, reason string) (err error) {
	defer s.permit.Audit("connection.close", &err, slog.String("name", name), slog.String("reason", reason))
	err = noConnection(name)
	if n, endErr := s.leadership.endSessions(reason, func(other *Session) bool {
		if !other.isNamed(name) {
			return false
		}
		err = s.permit.Closing(other.Client.User)
		return err == nil
	}); n > 0 {
		return endErr
	}
	return err
}

// CloseConnectionsOf is CloseConnection for all connections of a user. It succeeds if there are
// none.
func (s *Session) CloseConnectionsOf(user, reason string) (err error) {
	defer s.permit.Audit("connection.close", &err, slog.String("for_user", user), slog.String("reason", reason))
	if err := s.permit.Closing(user); err != nil {
		return err
	}
	s.leadership.forgetAnswers(user)
	_, err = s.leadership.endSessions(reason, func(other *Session) bool { return other.Client.User == user })
	return err
}

// endSessions ends the client sessions that match and returns their number. It waits until resumable
// ones can no longer resume, or the leadership has ended.
func (l *leadership) endSessions(reason string, matches func(*Session) bool) (n int, err error) {
	reason = cmp.Or(reason, "closed by an operator") // no reason would mean that the leadership has ended
	ended := l.clientsWhere(matches)
	for _, s := range ended {
		l.forgetAnswers(s.Client.User)
		l.log.Info("closing connection", "connection", s.Name(), "peer", s.Client.Peer, "reason", reason)
		if s.readsLocally() {
			s.attachment.event(&link.Event{Kind: link.CloseSoon, Reason: reason})
		} else {
			s.end(reason)
		}
	}
	endAfterGrace(ended, reason)
	for _, s := range ended {
		if s.attachment != nil && err == nil {
			err = s.submissions.Wait(context.Background())
		}
	}
	return len(ended), err
}

// Mode describes how a channel's front end handles publishes.
type Mode struct {
	Confirm, Transactional bool
}

// SetMode records the channel's mode for listings, and for the message counts of redeclarations.
func (ch *Channel) SetMode(m Mode) {
	ch.mu.Lock()
	ch.mode = m
	ch.mu.Unlock()
}

func (ch *Channel) confirms() bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.mode.Confirm
}

// ChannelRow describes a channel.
type ChannelRow struct {
	Session   string // Session.Name of the connection
	Client    Client
	Vhost     string
	Number    uint32
	Consumers int
	Prefetch  uint32 // prefetch count for new consumers
	Limit     uint32 // channel-wide prefetch count; 0 if none
	Unacked   int
	Held      int // deliveries settled in an uncommitted transaction
	Mode

	State       string // StateRunning, or StateFlow or StateClosing if the connection is in that state
	Unconfirmed int    // publishes that await their confirm
	Uncommitted int    // publishes in an uncommitted transaction

	channel *Channel
}

// Channels lists all channels of the cluster, sorted by connection and number. It fails with
// NotLeader or NoLeader if this node is not serving.
func (b *Broker) Channels() ([]ChannelRow, error) {
	l := b.serving()
	if l == nil {
		return nil, b.Refusal()
	}
	return listing.Collect(l.channels(AnyConnection)), nil
}

func (ch *Channel) row() ChannelRow {
	c := ch.session.row()
	if c.State == StateBlocking || c.State == StateBlocked {
		c.State = StateRunning
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	uncommitted := len(ch.reserved)
	for h := range ch.uncommitted {
		uncommitted += h.deliveries.Len()
	}
	return ChannelRow{Session: c.Name, Client: c.Client, Vhost: c.Vhost, Number: ch.ID, Consumers: ch.consumers.Len(),
		Prefetch: ch.prefetch, Limit: ch.window.Limit(), Unacked: ch.unacked.Len(), Held: uncommitted, Mode: ch.mode,
		State: c.State, Unconfirmed: ch.unconfirmed(), Uncommitted: int(ch.publishes.uncommitted.Load()), channel: ch}
}

// ConsumerRow describes a consumer.
type ConsumerRow struct {
	Queue, Tag, Session string
	Vhost               string
	Client              Client
	Channel             uint32
	AutoAck, Exclusive  bool
	Active              bool // false while another consumer is the single active one of the queue or cursor
	SingleActive        bool // the queue or cursor delivers to one consumer at a time
	Priority            int64
	Prefetch, Unacked   uint32
	Timeout             time.Duration
	Arguments           []byte
	Stream              *StreamProgress // nil unless the queue is a stream
}

// Consumers lists the consumers in the session's vhost whose tag or queue name contains filter,
// sorted by queue and tag. A row does not identify a connection that the user may not see.
func (s *Session) Consumers(filter string) []ConsumerRow {
	return listing.Collect(s.ListConsumers(filter))
}

// ListConsumers is like Consumers, but builds only the rows that are read.
func (s *Session) ListConsumers(filter string) fsm.Listing[ConsumerRow] {
	viewer := s.permit.Access()
	list := s.leadership.consumers(func(other *Session) bool { return other.Vhost.Number == s.Vhost.Number })
	list = slices.DeleteFunc(list, func(c *consumer) bool {
		queue := c.Dispatcher.Queue().Name
		matchesTag := contains(c.tag, filter) && viewer.SeesConnectionsOf(c.channel.session.Client.User)
		return !viewer.Sees(queue) || !matchesTag && !contains(queue, filter)
	})
	return listing.Map(listConsumers(list), func(row ConsumerRow) ConsumerRow {
		if !viewer.SeesConnectionsOf(row.Client.User) {
			row.Client, row.Session, row.Channel, row.Tag = Client{}, "", 0, ""
		}
		return row
	})
}

// Consumers lists all consumers of the cluster, sorted by vhost, queue and tag. It fails with
// NotLeader or NoLeader if this node is not serving.
func (b *Broker) Consumers() ([]ConsumerRow, error) {
	l := b.serving()
	if l == nil {
		return nil, b.Refusal()
	}
	return listing.Collect(listConsumers(l.consumers(AnyConnection))), nil
}

func (c *consumer) row() ConsumerRow {
	ch, s := c.channel, c.channel.session
	active := c.Dispatcher.IsActive(&c.Consumer) // takes the dispatcher's lock, which precedes the channel's
	stream, reader := c.streamProgress(), c.StreamReader()
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ConsumerRow{Queue: c.Dispatcher.Queue().Name, Tag: c.tag, Session: s.Name(), Vhost: s.Vhost.Name,
		Client: s.Client, Channel: ch.ID, AutoAck: c.AutoAck, Exclusive: c.Exclusive, Active: active,
		Priority: c.Priority, Prefetch: c.Prefetch, Unacked: c.Unacked(), Timeout: c.timeout, Arguments: c.arguments,
		SingleActive: c.Dispatcher.SingleActive() || reader != nil && reader.Cursor()+reader.Group() != "", Stream: stream}
}
