package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	// systemUser is the user name that is shown for a local end without credentials.
	systemUser = "(shovel)"
	// localPeer is the address of local ends. They count as loopback clients.
	localPeer = "127.0.0.1:0"
)

// localLink is a session in this cluster.
type localLink struct {
	session *broker.Session
	channel *broker.Channel
	ended   context.Context
	work    sync.WaitGroup
}

// localEnd is what opening a localLink needs.
type localEnd struct {
	broker   *broker.Broker
	uri      spec.URI
	name     string
	checkTie func(spec.URI) error
}

// open starts the session. failed is called when it ends.
func (l *localLink) open(ctx context.Context, e localEnd, r broker.Receiver, failed func(error)) (err error) {
	b, u, name := e.broker, e.uri, e.name
	if err := e.checkTie(u); err != nil {
		return err
	}
	id := auth.Embedded(systemUser)
	if u.User != "" || u.HasPassword {
		login := auth.Login{User: u.User, Secret: u.Password, Peer: localPeer, Protocol: protocols.Direct.Name(),
			Session: fmt.Sprintf("%q %q", u.Vhost, name)} // no client can log in with this protocol
		if !u.HasPassword { // the broker checked the right to act as this user when the shovel was set
			login.Method = auth.ByCertificate
		}
		var refusal *auth.LoginError
		if id, refusal = b.Authenticate(ctx, login); refusal != nil {
			return fmt.Errorf("log in as %q: %w", u.User, refusal)
		}
	}
	// Connections are listed by their two addresses, so one of them identifies the end.
	client := broker.Client{Name: name, Peer: localPeer, Local: name, Protocol: protocols.Direct.Name()}
	if l.session, err = b.OpenAs(id, client, u.Vhost, r); err != nil {
		if !id.IsEmbedded() {
			err = fmt.Errorf("%w: %w", errVhostRefused, err)
		}
		return err
	}
	if err = e.checkTie(u); err == nil { // the vhost or the user may have been replaced meanwhile
		l.channel, err = l.session.Channel(1)
	}
	if err != nil {
		l.session.Close()
		return err
	}
	var end context.CancelCauseFunc
	l.ended, end = context.WithCancelCause(context.Background())
	l.work.Go(func() {
		<-l.session.Ended()
		err := errors.New("the connection was closed: " + cmp.Or(l.session.Reason(), "the leader has changed"))
		end(err)
		failed(err)
	})
	return nil
}

func (l *localLink) vhost() uint64 { return l.session.Vhost.Number }

func (l *localLink) life() context.Context { return l.ended }

func hasCode(err error, code fsm.Code) bool { return err != nil && broker.AsError(err).Code == code }

func (l *localLink) count(ctx context.Context, queue string) (uint64, error) {
	state, err := l.session.QueueExists(ctx, queue)
	if hasCode(err, fsm.NotFound) {
		err = errNoQueue
	}
	return state.Ready, err
}

func (l *localLink) declare(ctx context.Context, queue string, arguments amqp091.Table) (string, error) {
	state, err := l.session.DeclareQueue(ctx, broker.Queue{Name: queue, Durable: true, Arguments: arguments})
	return state.Name, err
}

// close waits for the requeues, so that a successor receives the messages in order.
func (l *localLink) close(ctx context.Context) error {
	l.session.Close()
	l.work.Wait()
	return l.session.Settled(ctx)
}

// noDeliveries is the broker.Receiver of a session that does not consume.
type noDeliveries struct{}

func (noDeliveries) Deliver(broker.Delivery)       {}
func (noDeliveries) Writable() bool                { return false }
func (noDeliveries) Full() bool                    { return false }
func (noDeliveries) Cancelled(broker.Cancellation) {}
