package broker

import (
	"context"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
)

// Operate opens a session for an operator's requests. The session does not count as a connection:
// it is not listed, and CloseSession cannot end it. vhost may be "" for requests that need none.
// The caller should close the session promptly.
func (b *Broker) Operate(client Client, vhost string) (*Session, error) {
	return b.OperateAs(auth.Embedded(client.User), client, vhost)
}

// OperateAs is Operate for a client that has logged in. The session enforces the user's permissions.
func (b *Broker) OperateAs(id *auth.Identity, client Client, vhost string) (*Session, error) {
	return b.open(id, client, vhost, discardReceiver{}, operatorSession)
}

// discardReceiver is the Receiver of operator sessions. It accepts no deliveries.
type discardReceiver struct{}

func (discardReceiver) Deliver(Delivery)       {}
func (discardReceiver) Writable() bool         { return false }
func (discardReceiver) Full() bool             { return false }
func (discardReceiver) Cancelled(Cancellation) {}

// PermitQueue returns an AccessRefused error unless the user has a permission on the named queue.
// The session's other methods check permissions themselves. PermitQueue is for a front end that
// looks objects up, or takes several steps, and must refuse a request before that.
func (s *Session) PermitQueue(p auth.Permission, name string) error { return s.permit.Queue(p, name) }

// PermitExchange is PermitQueue for an exchange.
func (s *Session) PermitExchange(p auth.Permission, name string) error {
	return s.permit.Exchange(p, name)
}

// AuditRefusal logs that a front end refused a request for lack of a tag or permission. request
// describes it and must not contain secrets.
func (b *Broker) AuditRefusal(id *auth.Identity, client Client, request string, err error) {
	b.control.audit.Action("request.refused", actorOf(id, client), err, slog.String("request", request))
}

// ChangeNodeAs calls change for an administrator, and audits it as action. It is for changes to this
// node alone, which need not be the leader.
func (b *Broker) ChangeNodeAs(ctx context.Context, id *auth.Identity, client Client, action string,
	change func() error) error {
	err := b.permitOnAnyNode(ctx, id, "this request")
	if err == nil {
		err = change()
	}
	b.control.audit.Action(action, actorOf(id, client), err, slog.String("name", b.node.Self().NodeID))
	return err
}

// permitCatchUpTimeout limits the wait until this node has applied everything confirmed so far.
const permitCatchUpTimeout = 5 * time.Second

// permitOnAnyNode waits until this node's state is current, and checks that the user is an administrator
// in that state. request names the request in an error.
func (b *Broker) permitOnAnyNode(ctx context.Context, id *auth.Identity, request string) error {
	ctx, cancel := context.WithTimeout(ctx, permitCatchUpTimeout)
	defer cancel()
	if b.node.Barrier(ctx) != nil {
		return errorf(NoLeader, "NO_LEADER - this node has no leader or has not caught up with it; "+
			"%s needs a majority of the nodes", request)
	}
	user, err := b.control.verifiedPrincipal(id)
	if err != nil {
		return err
	}
	return permit.Require(user, auth.Administrator)
}

func actorOf(id *auth.Identity, c Client) auth.Actor {
	return auth.Actor{User: id.Name, Peer: c.Peer, Protocol: c.Protocol}
}
