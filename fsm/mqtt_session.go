package fsm

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/base/scale"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

// LostMQTTSession ends the refusal of a command whose connection was displaced.
const LostMQTTSession = "the connection has lost its MQTT session"

// Displaced is a connection that has lost its MQTT session, and its record.
type Displaced struct {
	Session Session
	Deleted bool // otherwise another connection has taken the session over
}

// The type of MQTT's queues does not follow the vhost's default, whose delivery limit would drop
// messages. A single active consumer waits until its predecessor's deliveries are requeued.
var (
	sharedQueueArguments  = table.AppendText(nil, "x-queue-type", "classic")
	sessionQueueArguments = slices.Concat(sharedQueueArguments, []byte("\x18x-single-active-consumert\x01"))
)

// withMQTTSession calls apply with a copy of a connection's session, and stores it if that succeeds.
func (s *state) withMQTTSession(owner Session, apply func(*mqttsession.Session) Result) Result {
	m, ok := s.mqttSessions.OwnedBy(owner)
	if !ok {
		return refuse(NotAllowed, LostMQTTSession)
	}
	r := apply(&m)
	if r.Code == OK {
		s.mqttSessions.Put(m.Row())
	}
	return r
}

// checkMQTTSession refuses a new or changed session that exceeds a limit of the cluster. With
// declares, max-topology-bytes applies too.
func (s *state) checkMQTTSession(m *mqttsession.Session, declares bool) Result {
	growth := s.mqttSessions.Growth(m.Vhost, m.Row())
	if !declares {
		growth[keyed.Memory] = 0
	}
	factor := s.scale
	if growth[keyed.Count] == 0 && s.featureLevel >= feature.ScaledLimits {
		// Sessions from before the limits were lowered still need their wills and packet IDs.
		factor = max(factor, s.mqttSessions.NeededScale())
	}
	return checkMQTTGrowth(s, &s.mqttSessions.Table, s.vhosts[m.Vhost], growth, mqttsession.Limits, factor)
}

// checkMQTTGrowth compares each table with max-topology-bytes on its own, or publishing would make
// connections and declarations fail.
func checkMQTTGrowth[T any](s *state, t *keyed.Table[T], v *vhost, growth keyed.Usage, limits []keyed.Limit,
	factor scale.Factor) Result {
	if err := t.Check(v.number, growth, limits, factor, len(s.vhosts) == 1); err != nil {
		return refuse(QueueFull, "%v%s", err, scale.Advice(s.featureLevel))
	}
	if n := growth[keyed.Memory]; n > 0 && !v.limits.allows(limitTopologyBytes, t.Usage(v.number)[keyed.Memory]+n) {
		return refuse(QueueFull, "the %s of vhost '%s' would exceed its max-topology-bytes", limits[0].Unit, v.name)
	}
	return Result{}
}

// connected returns the session that c results in.
func (s *state) connected(c *ConnectMQTT) mqttsession.Session {
	m := mqttsession.Session{Vhost: c.Vhost, Client: strings.Clone(c.Client)}
	if old := s.mqttSessions.Get(c.Vhost, c.Client); old != nil && !c.Clean && old.Expiry > 0 &&
		!s.hasPassed(old.Ends()) && s.canResume(old) {
		m = *old
		m.Resumed = true
	}
	if m.User != c.User { // another user's packet IDs would suppress this one's messages
		m.User, m.Inbound = strings.Clone(c.User), nil
	}
	m.Expiry = c.Expiry
	m.SetOwner(c.Owner, s.clock)
	m.SetWill(c.Will)
	return m
}

// canResume reports whether the queues that a session had when its client left still exist. A new
// session tells the client of the loss. After that of a shared queue, the old one continues if ending it
// could delete further messages.
func (s *state) canResume(m *mqttsession.Session) bool {
	own := s.queues[m.Queue]
	if m.Queue != 0 && own == nil {
		return false
	}
	lost, waiting := false, own.hasMQTTMessages()
	for _, x := range m.Subscriptions.Shared() {
		if q := s.sharedQueue(m.Vhost, x.Filter); q == nil || q.mqtt == nil || m.Ends() != 0 && q.mqtt.Created > m.Since {
			lost = true
		} else {
			waiting = waiting || q.hasMQTTMessages()
		}
	}
	return !lost || waiting || s.featureLevel < LevelMQTTQueues
}

// restartRestoredMQTT disconnects the sessions of a backup. Their clients have used further packet IDs
// since, so neither side's may suppress a message.
func (s *state) restartRestoredMQTT() {
	s.mqttSessions.Restart(s.clock)
	if s.featureLevel < LevelMQTTQueues {
		return
	}
	for _, m := range s.mqttSessions.View().Values() {
		m.Inbound = nil
		s.mqttSessions.Put(m.Row())
		if q := s.queues[m.Queue]; q != nil && q.mqtt != nil {
			q.mqtt.Restored = q.messages.NextSequence()
			s.touch(q)
		}
	}
}

func (s *state) hasPassed(due int64) bool { return due != 0 && due <= max(s.clock, 1) }

func (s *state) applyConnectMQTT(c *ConnectMQTT) Result {
	if _, repeated := s.mqttSessions.OwnedBy(c.Owner); repeated {
		return Result{}
	}
	m, old := s.connected(c), s.mqttSessions.Get(c.Vhost, c.Client)
	switch {
	case s.vhosts[c.Vhost] == nil:
		return command.NoVhost(c.Vhost)
	case !s.records.has(c.Owner):
		return refuse(NotAllowed, "the connection has ended")
	case old != nil && old.User != c.User && !c.AnyUser && !s.hasPassed(old.Ends()):
		return refuse(AccessRefused, "another user has a session with this client ID; taking it over needs the configure "+
			"permission on queue '%s'", mqtt.SessionQueue(c.Client))
	case !m.Valid():
		return refuse(PreconditionFailed, "the client ID or the will is invalid")
	}
	if r := s.checkMQTTSession(&m, true); r.Code != OK {
		return r
	}
	s.addQoS0Queue(s.queues[m.Queue], "", 0)
	for _, x := range m.Subscriptions { // an operator may have deleted a binding or a queue
		if r := s.bindSubscription(&m, x.Filter); r.Code != OK {
			return r
		}
	}
	s.displace(c.Vhost, c.Client, false)
	refusal := s.endMQTTSession(c.Vhost, c.Client, m.Resumed, removal.SessionEnded)
	s.mqttSessions.Put(m.Row())
	return Result{Message: refusal}
}

func (s *state) applyDisconnectMQTT(c *DisconnectMQTT) Result {
	return s.withMQTTSession(c.Owner, func(m *mqttsession.Session) Result {
		m.Expiry = c.Expiry
		if !c.KeepWill {
			m.SetWill(MQTTWill{})
		}
		return Result{}
	})
}

// releaseMQTTSession starts the timers of the session, if any, of a connection that has ended.
func (s *state) releaseMQTTSession(owner Session) {
	if m, ok := s.mqttSessions.OwnedBy(owner); ok {
		m.SetOwner(Session{}, s.clock)
		s.mqttSessions.Put(m.Row())
		s.entry.deadlines = append(s.entry.deadlines, Deadlines{Vhost: m.Vhost, MQTT: m.Due()})
	}
}

// displace ends the connection of a client ID, if it has one.
func (s *state) displace(vhost uint64, client string, deleted bool) {
	if m := s.mqttSessions.Get(vhost, client); m != nil && m.Owner() != (Session{}) {
		s.entry.displaced = append(s.entry.displaced, Displaced{m.Owner(), deleted})
		s.applyClientGone(&ClientGone{Session: m.Owner()})
	}
}

func (s *state) applyDeleteMQTTSession(c *DeleteMQTTSession) Result {
	if s.mqttSessions.Get(c.Vhost, c.Client) == nil {
		return refuse(NotFound, "no MQTT session '%s'", c.Client)
	}
	why := removal.SessionEnded
	if !c.IfDue {
		s.displace(c.Vhost, c.Client, true)
		why = removal.SessionDeleted
	}
	return Result{Message: s.endMQTTSession(c.Vhost, c.Client, c.IfDue, why)}
}

// endMQTTSession removes a session and publishes its will, or with ifDue does what is due of that. It
// returns why the will was refused, or "". why is the reason for its messages, unless the session
// has expired.
func (s *state) endMQTTSession(vhost uint64, client string, ifDue bool, why removal.Reason) (refusal string) {
	m := s.mqttSessions.Get(vhost, client)
	switch {
	case m == nil:
		return ""
	case !ifDue || s.hasPassed(m.Ends()):
		if m.Expiry > 0 && s.hasPassed(m.Ends()) {
			why = removal.SessionExpired
		}
		s.mqttSessions.Remove(vhost, client)
		if q := s.queues[m.Queue]; q != nil {
			s.deleteQueue(q, why)
		}
		for _, x := range m.Subscriptions.Shared() {
			s.leaveShared(m, x.Filter, 0, why)
		}
	case s.hasPassed(m.Due()):
		rest := *m
		rest.SetWill(MQTTWill{})
		s.mqttSessions.Put(rest.Row())
	default:
		return ""
	}
	return s.publishWill(m, ifDue).Message
}

func (s *state) applyAdvanceMQTT(c *AdvanceMQTT) Result {
	return s.withMQTTSession(c.Owner, func(m *mqttsession.Session) Result {
		q := s.queues[m.Queue]
		if len(c.Sending) > 0 && (q == nil || slices.Min(c.Sending) == 0 || slices.Max(c.Sending) > q.messages.Last()) {
			return deletedQueue(m.Queue)
		}
		m.Inbound, m.Outbound = m.Inbound.With(nil, c.Released), m.Outbound.With(c.Sending, c.Completed)
		if r := s.checkMQTTSession(m, false); r.Code != OK {
			return r
		}
		for _, n := range c.Received {
			s.applySettle(&Settle{Queue: m.Queue, Kind: Acknowledge, Runs: []Run{{From: n, To: n}}})
		}
		return Result{}
	})
}
