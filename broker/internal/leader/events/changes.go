package events

import (
	"cmp"
	"maps"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	actorHeader = "user_who_performed_action"
	brokerActor = "rmq-internal" // RabbitMQ's actorHeader for the broker's own actions
)

// addChange buffers the event for a change that a command of user made.
func (p *Publisher) addChange(c fsm.Change, user string) {
	p.add(c.Kind, changeBytes(&c), func() amqp091.Map {
		h := changeHeaders(&c)
		h[actorHeader] = cmp.Or(user, brokerActor)
		return h
	})
}

// changeBytes returns the size of the parts of a change that can be large.
func changeBytes(c *fsm.Change) int {
	switch {
	case c.Queue != nil:
		return len(c.Queue.Arguments)
	case c.Exchange != nil:
		return len(c.Exchange.Arguments)
	case c.Binding != nil:
		return len(c.Binding.Arguments)
	case c.Policy != nil:
		return len(c.Policy.Pattern) + len(c.Policy.Definition)
	case c.Permission != nil:
		return len(c.Permission.Configure) + len(c.Permission.Write) + len(c.Permission.Read)
	case c.TopicPermission != nil:
		return len(c.TopicPermission.Write) + len(c.TopicPermission.Read)
	case c.Settings != nil:
		return len(c.Settings.Description)
	}
	return 0
}

func changeHeaders(c *fsm.Change) amqp091.Map {
	h := amqp091.Map{"name": c.Name}
	if c.Vhost != "" {
		h["vhost"] = c.Vhost
	}
	var details amqp091.Map
	switch c.Kind {
	case fsm.EventQueueCreated, fsm.EventQueueDeleted:
		details = queueHeaders(c.Queue, c.Quorum)
	case fsm.EventExchangeCreated, fsm.EventExchangeDeleted:
		e := c.Exchange
		details = amqp091.Map{"type": e.Type, "durable": e.Durable, "auto_delete": e.AutoDelete,
			"internal": e.Internal, "arguments": terms(e.Arguments), "policy": e.Policy}
	case fsm.EventBindingCreated, fsm.EventBindingDeleted:
		return bindingHeaders(c.Binding)
	case fsm.EventPolicySet:
		definition, _ := amqp091.Table(c.Policy.Definition).Map() // the state machine has validated it
		details = amqp091.Map{"pattern": c.Policy.Pattern, "apply-to": c.Policy.ApplyTo,
			"priority": c.Policy.Priority, "definition": definition}
	case fsm.EventParameterSet, fsm.EventParameterCleared:
		h["component"] = cmp.Or(c.Component, "global")
	case fsm.EventVhostCreated, fsm.EventVhostUpdated:
		s := c.Settings
		details = amqp091.Map{"description": s.Description, "tags": array(s.Tags), "tracing": s.Tracing,
			"default_queue_type": cmp.Or(s.DefaultQueueType, "classic"), "protected_from_deletion": s.Protected}
	case fsm.EventVhostLimitsSet:
		for name, value := range c.Limits.All {
			h[name] = value
		}
	case fsm.EventUserTagsSet:
		h["tags"] = array(c.Tags)
	case fsm.EventPermissionCreated, fsm.EventPermissionDeleted:
		p := c.Permission
		return amqp091.Map{"vhost": p.Vhost, "user": p.User, "configure": p.Configure, "write": p.Write, "read": p.Read}
	case fsm.EventTopicPermissionCreated, fsm.EventTopicPermissionDeleted:
		p := c.TopicPermission
		return amqp091.Map{"vhost": p.Vhost, "user": p.User, "exchange": p.Exchange, "write": p.Write, "read": p.Read}
	}
	maps.Copy(h, details)
	return h
}

func queueHeaders(q *fsm.QueueInfo, quorum bool) amqp091.Map {
	h := amqp091.Map{"type": "rabbit_classic_queue", "durable": q.Durable, "auto_delete": q.AutoDelete,
		"exclusive": q.Exclusive, "arguments": terms(q.Arguments), "owner_pid": ""}
	if quorum {
		h["type"] = "rabbit_quorum_queue"
	} else if q.Stream() {
		h["type"] = "rabbit_stream_queue"
	}
	if q.Exclusive {
		h["owner_pid"] = connectionID(q.Owner)
	}
	return h
}

func bindingHeaders(b *fsm.BindingInfo) amqp091.Map {
	kind := "queue"
	if b.Kind == fsm.ToExchange {
		kind = "exchange"
	}
	return amqp091.Map{"vhost": b.Vhost, "source_name": b.Source, "source_kind": "exchange",
		"destination_name": b.Destination, "destination_kind": kind, "routing_key": b.Key,
		"arguments": terms(b.Arguments)}
}

// array converts strings to a field array.
func array(list []string) []any {
	out := make([]any, len(list))
	for i, s := range list {
		out[i] = s
	}
	return out
}
