package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/leader/follow"
	"github.com/warrenmq/warren/broker/internal/leader/largebody"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
)

// Open starts a session in a vhost, with full access and without a login. It is for programs that
// embed the broker; front ends call OpenAs. It fails with NotLeader or NoLeader if this node is not
// serving.
func (b *Broker) Open(client Client, vhost string, r Receiver) (*Session, error) {
	return b.open(auth.Embedded(client.User), client, vhost, r, clientSession)
}

// OpenAs is Open for a client that has logged in. The session enforces the user's permissions.
func (b *Broker) OpenAs(id *auth.Identity, client Client, vhost string, r Receiver) (*Session, error) {
	return b.open(id, client, vhost, r, clientSession)
}

// OpenWithoutVhost is OpenAs for requests that need no vhost. The user needs a management tag.
func (b *Broker) OpenWithoutVhost(id *auth.Identity, client Client, r Receiver) (*Session, error) {
	return b.open(id, client, "", r, managingSession)
}

// sessionKind is the purpose of a session.
type sessionKind uint8

const (
	clientSession   sessionKind = iota
	managingSession             // a client connection without a vhost
	operatorSession             // see Operate
)

func (b *Broker) open(id *auth.Identity, client Client, vhost string, r Receiver, kind sessionKind) (*Session, error) {
	l := b.serving()
	if l == nil {
		return nil, b.Refusal()
	}
	if err := l.askAboutVhost(id, vhost); err != nil {
		return nil, err
	}
	s := l.newSession(client, r, kind)
	if err := l.admit(s, id, vhost, kind); err != nil {
		return nil, err
	}
	s.keepLogin()
	return s, nil
}

// askAboutVhost lets admit, which must not wait, decide for a user of the web service.
func (l *leadership) askAboutVhost(id *auth.Identity, vhost string) error {
	if auth.ServiceUser(id) == nil {
		return nil
	}
	user, err := l.control.principal(id)
	if _, exists := l.machine.Vhost(vhost); err != nil || !exists {
		return err
	}
	return permit.AskVhosts(l.context, user, vhost)
}

// unopenedSession returns a Session that can only report events.
func (l *leadership) unopenedSession(client Client, vhost fsm.VhostInfo) *Session {
	return &Session{Client: client, Vhost: vhost, leadership: l,
		machine: l.machine, flow: l.flow, control: l.control, stats: l.stats, log: l.log}
}

// newSession returns a session that the caller passes to admit or readmit.
func (l *leadership) newSession(client Client, r Receiver, kind sessionKind) *Session {
	s := l.unopenedSession(client, fsm.VhostInfo{})
	s.mqttID, s.waits.Totals = client.mqttID(), &l.stats.waits
	s.Connected, s.operator, s.receiver = time.Now(), kind == operatorSession, r
	s.submissions, s.replyBudget = l.proposer.NewQueue(), connio.NewReplyBudget(l.replyBacklog)
	s.ended = make(chan struct{})
	return s
}

// admit starts a new session, unless the user may not have it or a limit is reached.
func (l *leadership) admit(s *Session, id *auth.Identity, vhost string, kind sessionKind) error {
	s.Client.User = id.Name
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return notServing(l.node)
	}
	if l.restoring.Load() { // under mu, so that a restore that begins later sees the session
		return errRestoring()
	}
	var ok bool
	// Look up the vhost and the permissions under mu, so that a concurrent change sees the session.
	if s.Vhost, ok = l.machine.Vhost(vhost); !ok && (kind == clientSession || vhost != "") {
		// The wording is protocol: the warren command and frontend.VhostRefusal match it.
		return errorf(fsm.NotAllowed, "NOT_ALLOWED - vhost %s not found", vhost)
	}
	s.bindVhost()
	if err := s.grantAccess(id); err != nil {
		return err
	}
	if err := s.admitObject(s.asObject()); err != nil {
		return err
	}
	_, budget := l.flow.SmallestBudget()
	l.sessionShares.SetLimit(fairshare.Scale(maxSessions, budget) + fairshare.MaxReserve)
	if err := l.sessionShares.Take(s.tenant()); err != nil {
		s.countObject(s.asObject(), -1)
		l.log.connectionLimit.Warn(l.log.Logger, "rejected a client at the cluster's connection limit; "+fairshare.ScaleAdvice,
			"error", err, "smallest_memory_mib", budget>>20)
		return errorf(Overloaded, "OVERLOADED - %v; close connections", err)
	}
	l.register(s)
	return nil
}

// readmit continues a session that an earlier leadership admitted, unless its vhost or its user's
// access is gone. Limits and changed passwords do not apply, as for any open session.
func (l *leadership) readmit(s *Session, id *auth.Identity) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.restoring.Load() || l.sessions[s.ID] != nil {
		return errors.New(reasonEnded)
	}
	if v, _ := l.machine.Vhost(s.Vhost.Name); v != s.Vhost {
		return fmt.Errorf("vhost '%s' is deleted", s.Vhost.Name)
	}
	user, err := l.control.users.Resolve(id)
	if err != nil {
		return err
	}
	s.bindVhost()
	if err := s.permit.Grant(id, user); err != nil {
		return err
	}
	l.sessionShares.Add(s.tenant(), 1)
	s.countObject(s.asObject(), 1)
	l.register(s)
	return nil
}

// bindVhost creates the components that depend on the session's user and vhost.
func (s *Session) bindVhost() {
	l, c := s.leadership, &s.Client
	s.permit = permit.New(&l.permits, permit.Client{Actor: auth.Actor{User: c.User, Peer: c.Peer, Protocol: c.Protocol},
		Vhost: s.Vhost, MQTTID: s.mqttID, Operator: s.operator, FindExchange: s.FindExchange, Held: s.attachment != nil})
	if !s.operator {
		s.permit.End = s.end
	}
	s.traced = follow.NewClient(s.Vhost, cmp.Or(c.Name, s.mqttID), c.User, c.Peer, c.Protocol)
	s.admission = flow.Admission{Controller: l.flow, Account: s.submissions.Account(), Rates: &l.rates,
		User: c.User, Vhost: s.Vhost.Number, Unlimited: s.operator, Ended: s.ended, Waits: &s.waits}
}

// tenant returns the owner of the session's share of maxSessions. An operator has its own, so that it
// can still manage a vhost that has too many connections.
func (s *Session) tenant() fairshare.Tenant {
	if s.operator {
		return fairshare.TenantOf("", s.Client.User)
	}
	return fairshare.TenantOf(s.Vhost.Name, s.Client.User)
}

// register adds a session to the leadership, and gives it an ID if it has none. The caller holds mu.
func (l *leadership) register(s *Session) {
	l.lastSession++
	if s.serial = l.lastSession; s.ID == (fsm.Session{}) {
		s.ID = fsm.Session{Term: l.term, Number: s.serial}
	}
	if auth.HasToken(s.permit.Identity()) {
		l.hasTokens.Store(true)
	}
	s.startMetering(&l.ledger)
	l.uploads.Register(&s.uploads, largebody.Owner{ID: s.ID, Serial: s.serial, Vhost: s.Vhost,
		Operator: s.operator, Submissions: s.submissions, Waits: &s.waits, Ended: s.ended, Evict: s.evict})
	l.sessions[s.ID] = s
	owner := proposer.Owner{User: s.Client.User, Vhost: s.Vhost.Number, Client: s.traced, Waits: &s.waits,
		Routed: &s.meters.Totals.Routed}
	if a := s.attachment; a != nil {
		a.spent.Owner = &connio.Owner{Vhost: s.Vhost.Name, Evict: s.evict, MQTT: s.mqttID != ""}
		a.context, a.cancel = context.WithCancel(l.links.context)
		owner.Session, owner.Progress = s.ID, a.progress
	}
	s.submissions.SetOwner(owner)
	s.reportConnection(fsm.EventConnectionCreated)
	if !s.operator {
		l.stats.connections.Add(1)
	}
}
