package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/internode/members"
	"github.com/warrenmq/warren/fsm"
)

// Ticket returns what replaces the credentials of a login in a session of the console, or "".
func (b *Broker) Ticket(id *auth.Identity, session string, expires time.Time) string {
	return b.control.users.Ticket(id, session, expires)
}

// LoggedOut reports whether a logout has ended a session of the console, according to this node.
func (b *Broker) LoggedOut(session string) bool { return b.control.users.LoggedOut(session) }

// LogOut ends the console's session from which a login comes. It fails unless this node is serving.
func (b *Broker) LogOut(ctx context.Context, id *auth.Identity) error {
	l := b.serving()
	if l == nil {
		return b.Refusal()
	}
	c, ok := auth.LogOut(id)
	if !ok {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - the login has no session")
	}
	_, err := l.system.Call(ctx, c)
	return err
}

// AwaitMembers waits briefly until all members have applied what this node has, and names the others.
func (b *Broker) AwaitMembers(ctx context.Context) (missing []string) {
	index, _ := b.machine.Applied()
	return members.AwaitApplied(ctx, b.node, index)
}
