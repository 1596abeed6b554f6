package broker

import (
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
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

func actorOf(id *auth.Identity, c Client) auth.Actor {
	return auth.Actor{User: id.Name, Peer: c.Peer, Protocol: c.Protocol}
}
