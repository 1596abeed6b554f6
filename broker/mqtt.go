package broker

import (
	"cmp"
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/mqttconvert"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// mqttID returns the client ID of an MQTT client, and "" for any other.
func (c *Client) mqttID() string {
	if !c.protocol().IsMQTT() {
		return ""
	}
	v, _ := amqp091.Table(c.Properties).Lookup(link.ClientIDProperty)
	return string(v.Raw)
}

// runMQTT answers link.ChangeMQTT and link.SubscribeMQTT.
func (s *Session) runMQTT(ctx context.Context, r *link.MQTTCommand) (_ *fsm.MQTTSessionInfo, err error) {
	switch {
	case r.Connect != nil:
		return s.connectMQTT(ctx, *r.Connect)
	case r.Subscribe != nil:
		err = s.subscribeMQTT(ctx, *r.Subscribe)
	case r.Unsubscribe != nil:
		_, err = s.submissions.Call(ctx, fsm.UnsubscribeMQTT{Owner: s.ID, Filter: r.Unsubscribe.Filter})
	case r.Disconnect != nil:
		_, err = s.submissions.Call(ctx, fsm.DisconnectMQTT{Owner: s.ID, Expiry: r.Disconnect.Expiry, KeepWill: r.Disconnect.KeepWill})
	case r.Advance != nil:
		c := *r.Advance
		c.Owner = s.ID
		_, err = s.submissions.Call(ctx, c)
	}
	return nil, err
}

func (s *Session) connectMQTT(ctx context.Context, c fsm.ConnectMQTT) (*fsm.MQTTSessionInfo, error) {
	c.Owner, c.Vhost, c.Client = s.ID, s.Vhost.Number, s.mqttID
	c.User, c.AnyUser = s.Client.User, s.permit.Access().Allows(auth.Configure, topic.SessionQueue(c.Client))
	if w := &c.Will; w.Topic != "" {
		if err := s.permit.Routing(topic.Exchange, topic.Key(w.Topic), w.Properties); err != nil {
			return nil, err
		}
		if err := s.leadership.sweeper.Throttle(ctx, len(w.Properties)+len(w.Body)); err != nil {
			return nil, err
		}
	}
	info, exists := s.machine.MQTTSession(c.Vhost, c.Client)
	if exists && info.User != c.User && !c.AnyUser { // the web service is asked only if the answer matters
		c.AnyUser = s.permit.Queue(auth.Configure, topic.SessionQueue(c.Client)) == nil
	}
	if err := cmp.Or(s.permit.MQTTSession(&info, !c.Clean && info.Expiry > 0), s.permit.Undecided()); err != nil {
		return nil, err
	}
	r, err := s.declare(ctx, c)
	if err != nil {
		return nil, err
	}
	s.leadership.sweeper.LogRefusedWill(c.Client, r)
	if info, _ = s.machine.MQTTSession(c.Vhost, c.Client); info.Owner != s.ID {
		return nil, errorf(fsm.ResourceLocked, "RESOURCE_LOCKED - %s", link.TakenOver)
	}
	return &info, s.permit.MQTTSession(&info, true) // the previous connection may have subscribed meanwhile
}

func (s *Session) subscribeMQTT(ctx context.Context, c fsm.SubscribeMQTT) error {
	c.Owner = s.ID
	err := s.checkSubscription(c)
	if err == nil {
		_, err = s.declare(ctx, c)
	}
	return err
}

// changeSubscriptions returns Parts and Messages of the command's result, with the leader's refusals.
func (s *Session) changeSubscriptions(ctx context.Context, c fsm.ChangeSubscriptions) ([]link.Outcome, uint64, error) {
	c.Owner, c.Filters = s.ID, slices.Clone(c.Filters)
	outcomes := make([]link.Outcome, len(c.Filters))
	for i := 0; i < len(c.Filters) && !c.Unsubscribe; i++ {
		f := &c.Filters[i]
		if err := s.checkSubscription(fsm.SubscribeMQTT{Subscription: f.Subscription, SendRetained: f.SendRetained}); err != nil {
			e := AsError(err)
			outcomes[i], *f = link.Outcome{Code: e.Code, Message: e.Message}, fsm.MQTTFilter{}
		}
	}
	if err := s.permit.Undecided(); err != nil {
		return nil, 0, err
	}
	r, err := s.declare(ctx, c)
	for i := range r.Parts {
		if outcomes[i].Code == fsm.OK {
			outcomes[i] = link.OutcomeOf(&r.Parts[i])
		}
	}
	return outcomes[:len(r.Parts)], r.Messages, err
}

// checkSubscription also refuses one whose retained messages an alarm blocks. The client's node then
// subscribes without them, and asks for them later.
func (s *Session) checkSubscription(c fsm.SubscribeMQTT) error {
	err := s.permit.MQTTFilter(c.Subscription.Filter)
	if err == nil && s.flow.Blocked() && s.machine.SendsRetained(s.Vhost.Number, c) {
		return errorf(fsm.QueueFull, "QUEUE_FULL - an alarm blocks the copies of retained messages")
	}
	return err
}

// permitConsuming also keeps other clients from the queues of an MQTT session.
func (s *Session) permitConsuming(queue string) error {
	err := s.permit.Queue(auth.Read, queue)
	parent, _ := s.machine.MQTTQueues(s.Vhost.Number, queue)
	if client, ok := topic.ClientOf(parent); ok && err == nil {
		if info, _ := s.machine.MQTTSession(s.Vhost.Number, client); info.Queue != "" && info.Owner != s.ID {
			return errorf(fsm.ResourceLocked, "RESOURCE_LOCKED - queue '%s' in vhost '%s' belongs to an MQTT session; "+
				"peek at its messages instead", queue, s.Vhost.Name)
		}
	}
	return err
}

// extendForMQTT makes a publish also retain its message or record its packet ID, as its reserved
// header says. Other protocols can set that header, so only an MQTT session may call it.
func (s *Session) extendForMQTT(sub *proposer.Submission) error {
	origin := mqttconvert.OriginOf(sub.Publish.Properties)
	if !origin.Retain && origin.QoS < 2 {
		return nil
	}
	c := &fsm.PublishMQTT{Owner: s.ID, PacketID: origin.PacketID, Retain: origin.Retain, Message: sub.Publish}
	sub.Extended, sub.Size = c, fsm.Size(c)
	if !c.Retain {
		return nil
	}
	release, err := s.reserve(c)
	done, token := sub.Done, sub.Token
	sub.Done = proposer.CompleterFunc(func(r fsm.Result) {
		release()
		done.Complete(token, r)
	})
	return err
}

// endDisplaced closes the connections that have lost their MQTT sessions.
func (l *leadership) endDisplaced(list []fsm.Displaced) {
	for _, d := range list {
		l.mu.Lock()
		s := l.sessions[d.Session]
		l.mu.Unlock()
		if s != nil && d.Deleted {
			s.end("an operator has deleted the MQTT session")
		} else if s != nil {
			s.terminate(link.TakenOver, false) // its client has usually crashed
		}
	}
}

// endDisplacedLate closes those that lost them while they were being admitted again.
func endDisplacedLate(sessions []resumed, records []fsm.SessionRecord) {
	recorded := map[fsm.Session]bool{}
	for _, r := range records {
		recorded[r.Session] = true
	}
	for _, r := range sessions {
		if r.session.mqttID != "" && r.state.Recorded && !recorded[r.session.ID] {
			r.session.end(link.TakenOver)
		}
	}
}
