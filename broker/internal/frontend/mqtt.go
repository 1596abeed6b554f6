package frontend

import (
	"cmp"
	"context"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/fsm"
)

type (
	// Selector is an optional part of a Handler.
	Selector = holder.Selector
	// MQTTCommand holds one command on an MQTT session.
	MQTTCommand = link.MQTTCommand
)

// See package link.
const (
	ClientIDProperty = link.ClientIDProperty
	TakenOver        = link.TakenOver
)

// ChangeMQTT applies a command once, and returns the session after a connect. It needs the holder and
// fsm.LevelMQTT. Any goroutine may call it.
func (c *Channel) ChangeMQTT(ctx context.Context, command MQTTCommand) (*fsm.MQTTSessionInfo, error) {
	a, err := holder.ChangeMQTT(ctx, c.held(), command)
	if err != nil {
		return nil, err
	}
	return a.MQTT, nil
}

// ChangeSubscriptions is ChangeMQTT for that command. It returns the outcomes of the first filters, and
// whether the session keeps its former subscriptions. Unless the cluster is upgraded to
// fsm.LevelMQTTQueues, it applies one filter.
func (c *Channel) ChangeSubscriptions(ctx context.Context, change fsm.ChangeSubscriptions, upgraded bool) ([]link.Outcome, bool, error) {
	var command MQTTCommand
	switch f := change.Filters; {
	case upgraded:
		command.Change = &change
	case change.Unsubscribe:
		command.Unsubscribe = &fsm.UnsubscribeMQTT{Filter: f[0].Subscription.Filter}
	default:
		command.Subscribe = &fsm.SubscribeMQTT{Subscription: f[0].Subscription, SendRetained: f[0].SendRetained}
	}
	switch a, err := holder.ChangeMQTT(ctx, c.held(), command); {
	case a != nil && !upgraded && (err == nil || !change.Unsubscribe):
		return []link.Outcome{{Code: a.Code, Message: a.Message}}, false, nil
	case err != nil:
		return nil, false, err
	default:
		return a.Parts, a.Count > 0, nil
	}
}

// LoginMQTT is Login with holder.AuthenticateMQTT. It needs Options.Holder.
func (c *Conn) LoginMQTT(l auth.Login, name string) (*auth.Identity, holder.MQTTLogin, *auth.LoginError) {
	var certificate []string
	if c.HasCertificateUser() {
		secure := netio.TLSOf(c.socket.Conn)
		certificate = []string{secure.User, cmp.Or(secure.OtherUser, secure.User)}
	}
	return holder.AuthenticateMQTT(c.context, c.options.Holder, c.describeLogin(l), name, c.options.DefaultVhost, certificate)
}

// QoS0Tag is link.QoS0Tag.
func QoS0Tag(tag string) string { return link.QoS0Tag(tag) }

// ParentTag is link.ParentTag.
func ParentTag(tag string) string { return link.ParentTag(tag) }
