package broker

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/link"
	"github.com/warrenmq/warren/broker/internal/mqttconvert"
	"github.com/warrenmq/warren/broker/internal/proposer"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// retainedAlarmWait is how long a subscription waits for an alarm that blocks its retained messages. The
// client gets no deliveries meanwhile, and the alarm may need it to consume.
const retainedAlarmWait = 5 * time.Second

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
	c.User, c.AnyUser = s.Client.User, s.access().Allows(auth.Configure, topic.SessionQueue(c.Client))
	if w := &c.Will; w.Topic != "" {
		if err := s.permitRouting(topic.Exchange, topic.Key(w.Topic), w.Properties); err != nil {
			return nil, err
		}
		if err := s.leadership.sweeper.Throttle(ctx, len(w.Properties)+len(w.Body)); err != nil {
			return nil, err
		}
	}
	info, _ := s.machine.MQTTSession(c.Vhost, c.Client)
	if err := s.permitMQTTSession(&info, !c.Clean && info.Expiry > 0); err != nil {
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
	return &info, s.permitMQTTSession(&info, true) // the previous connection may have subscribed meanwhile
}

func (s *Session) subscribeMQTT(ctx context.Context, c fsm.SubscribeMQTT) error {
	c.Owner = s.ID
	if err := s.permitMQTTFilter(c.Subscription.Filter); err != nil {
		return err
	}
	if s.flow.Blocked() && s.machine.SendsRetained(s.Vhost.Number, c) {
		ctx, cancel := context.WithTimeout(ctx, retainedAlarmWait)
		defer cancel()
		if s.flow.Wait(ctx, s.ended) != nil {
			return errorf(fsm.QueueFull, "QUEUE_FULL - an alarm blocks the copies of retained messages; subscribe again later")
		}
	}
	_, err := s.declare(ctx, c)
	return err
}

// permitMQTTSession checks that the user may resume a session, or else delete its queues.
func (s *Session) permitMQTTSession(info *fsm.MQTTSessionInfo, resumes bool) (err error) {
	if info.Queue != "" {
		err = s.permitQueue(auth.Configure, info.Queue)
	}
	for i := 0; i < len(info.Subscriptions) && err == nil; i++ {
		if filter := info.Subscriptions[i].Filter; resumes {
			err = s.permitMQTTFilter(filter)
		} else if topic.IsShared(filter) {
			err = s.permitQueue(auth.Configure, topic.Queue(s.mqttID, filter))
		}
	}
	return err
}

func (s *Session) permitMQTTFilter(filter string) error {
	b := Binding{Kind: fsm.ToQueue, Destination: topic.Queue(s.mqttID, filter), Source: topic.Exchange, Key: topic.BindingKey(filter)}
	return firstError(s.permitQueue(auth.Configure, b.Destination), s.permitQueue(auth.Read, b.Destination), s.permitBinding(&b))
}

// mayReadTopics reports whether the user may still read the filters of an MQTT consumer. The tag of a
// shared subscription's consumer is its filter.
func (s *Session) mayReadTopics(tag string) bool {
	refused := func(x fsm.MQTTSubscription) bool {
		return s.permitTopic(auth.Read, topic.Exchange, topic.BindingKey(x.Filter)) != nil
	}
	info := fsm.MQTTSessionInfo{Subscriptions: []fsm.MQTTSubscription{{Filter: tag}}}
	if !topic.IsShared(tag) {
		info, _ = s.machine.MQTTSession(s.Vhost.Number, s.mqttID)
	}
	return s.access().Allows(auth.Read, topic.Exchange) && !slices.ContainsFunc(info.Subscriptions, refused)
}

// permitConsuming also keeps other clients from the queue of an MQTT session.
func (s *Session) permitConsuming(queue string) error {
	err := s.permitQueue(auth.Read, queue)
	if client, ok := topic.ClientOf(queue); ok && err == nil {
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
			s.end(link.TakenOver)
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
