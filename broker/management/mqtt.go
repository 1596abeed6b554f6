package management

import (
	"context"
	"maps"
	"net/http"
	"net/url"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/mqttconvert"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

var deleteMQTTOptions = options{texts: []string{"name"}}

// mqttRoutes returns the routes for MQTT's sessions and retained messages. The broker session checks
// the permissions that depend on a name.
func mqttRoutes() []route {
	return []route{
		{get, "mqtt/sessions", anyTag, (*call).mqttSessions},
		{get, "mqtt/sessions/{vhost}", seeContents, (*call).mqttSessions},
		{get, "mqtt/sessions/{vhost}/{client}", seeContents, withMQTTName((*call).mqttSession)},
		{del, "mqtt/sessions/{vhost}/{client}", seeContents.and("configure on the session's queues"),
			deleteMQTT((*broker.Session).DeleteMQTTSession)},
		{get, "mqtt/retained", anyTag, (*call).retainedMessages},
		{get, "mqtt/retained/{vhost}", seeContents, (*call).retainedMessages},
		{get, "mqtt/retained/{vhost}/{topic}", seeContents.and("read on amq.topic and the topic"),
			withMQTTName((*call).retainedMessage)},
		{del, "mqtt/retained/{vhost}/{topic}", seeContents.and("write on amq.topic and the topic"),
			deleteMQTT((*broker.Session).DeleteRetained)},
	}
}

// withMQTTName passes on the request's vhost, and its client ID or topic. That may also be given as
// -?name=NAME, because browsers remove the segment "..", and a path cannot have line breaks.
func withMQTTName(next func(*call, fsm.VhostInfo, string) error) handler {
	return func(c *call) error {
		name := c.args[1]
		query, err := url.ParseQuery(c.r.URL.RawQuery)
		switch names := query["name"]; {
		case err != nil:
			return badRequest("cannot parse the query: %v", err)
		case len(names) == 1 && name == "-":
			name = names[0]
		case len(names) > 0:
			return badRequest("give the name once: in the path, or as -?name=NAME")
		}
		if len(name) > topic.MaxBytes {
			return badRequest("a name must not exceed %d bytes", topic.MaxBytes)
		}
		v, err := c.lookupVhost(c.args[0])
		if err != nil {
			return err
		}
		return next(c, v, name)
	}
}

func deleteMQTT(remove func(*broker.Session, context.Context, string) error) handler {
	return deleteMQTTOptions.guard(withMQTTName(func(c *call, v fsm.VhostInfo, name string) error {
		if err := c.withSession(v.Name, func(s *broker.Session) error { return remove(s, c.ctx, name) }); err != nil {
			return err
		}
		return c.done(http.StatusNoContent)
	}))
}

// mqttList describes the list of sessions or of retained messages.
type mqttList[T any] struct {
	rows     func(fsm.VhostInfo) fsm.Listing[T]
	sortedBy string // the field that holds the name
	name     func(*T) string
	keys     map[string]func(*T) uint64 // the fields that sort without building items
	item     func(vhost string, value *T) object
}

// respond lists the path's vhost, or all of them.
func (l mqttList[T]) respond(c *call) (err error) {
	type row struct {
		vhost string
		value T
	}
	vhosts := make([]fsm.VhostInfo, 1)
	if len(c.args) == 0 {
		vhosts = c.inspection.Vhosts()
	} else if vhosts[0], err = c.lookupVhost(c.args[0]); err != nil {
		return err
	}
	return listResponse[row]{
		parts: perVhost(vhosts, func(v fsm.VhostInfo) fsm.Listing[row] {
			return listing.Map(l.rows(v), func(value T) row { return row{v.Name, value} })
		}),
		sortedBy: l.sortedBy,
		name:     func(r *row) string { return l.name(&r.value) },
		matches:  func(r *row, match matcher) bool { return match(l.name(&r.value)) },
		key: func(field string) func(*row) sortKey {
			if read := l.keys[field]; read != nil {
				return func(r *row) sortKey { return integerKey(read(&r.value)) }
			} else if field == l.sortedBy {
				return func(r *row) sortKey { return textKey(l.name(&r.value)) }
			}
			return nil
		},
		item: func(r *row) object { return l.item(r.vhost, &r.value) },
	}.respond(c)
}

func (c *call) mqttSessions() error {
	type info = fsm.MQTTSessionInfo
	return mqttList[info]{rows: c.inspection.ListMQTTSessions, item: c.mqttSessionObject,
		sortedBy: "client_id", name: func(s *info) string { return s.Client },
		keys: map[string]func(*info) uint64{
			"messages":        func(s *info) uint64 { return s.Messages },
			"since_timestamp": func(s *info) uint64 { return uint64(s.Since) },
		},
	}.respond(c)
}

func (c *call) mqttSessionObject(vhost string, s *fsm.MQTTSessionInfo) object {
	return object{"vhost": vhost, "client_id": s.Client, "connected": s.Owner != fsm.Session{},
		"connection": orNull(c.inspection.Owner(fsm.QueueInfo{Owner: s.Owner})), "since_timestamp": s.Since,
		"expiry": s.Expiry, "expires_timestamp": nonzeroOrNull(s.Ends), "will_topic": orNull(s.WillTopic),
		"subscription_count": len(s.Subscriptions), "queue": orNull(s.Queue), "messages": s.Messages,
		"qos0_queue": orNull(s.QoS0Queue), "qos0_dropped": s.QoS0Dropped}
}

func (c *call) mqttSession(v fsm.VhostInfo, client string) error {
	s, found := c.inspection.MQTTSession(v, client)
	if !found {
		return errNotFound
	}
	subscriptions := make([]object, len(s.Subscriptions))
	for i, x := range s.Subscriptions {
		subscriptions[i] = object{"filter": x.Filter, "qos": int(x.QoS), "identifier": nonzeroOrNull(int64(x.Identifier())),
			"no_local": x.NoLocal, "retain_as_published": x.RetainAsPublished, "queue": topic.Queue(client, x.Filter)}
	}
	o := c.mqttSessionObject(v.Name, &s)
	o["subscriptions"], o["qos2_inbound"], o["qos2_outbound"] = subscriptions, len(s.Inbound), len(s.Sent)+len(s.Received)
	return c.one(o)
}

func (c *call) retainedMessages() error {
	type message = fsm.RetainedMessage
	return mqttList[message]{rows: c.inspection.ListRetained, item: retainedObject,
		sortedBy: "topic", name: func(m *message) string { return m.Topic },
		keys: map[string]func(*message) uint64{
			"payload_bytes":    func(m *message) uint64 { return uint64(len(m.Body)) },
			"stored_timestamp": func(m *message) uint64 { return uint64(m.Stored) },
		},
	}.respond(c)
}

func retainedObject(vhost string, m *fsm.RetainedMessage) object {
	return object{"vhost": vhost, "topic": m.Topic, "qos": int(mqttconvert.OriginOf(m.Properties).QoS),
		"payload_bytes": len(m.Body), "stored_timestamp": m.Stored, "expires_timestamp": nonzeroOrNull(m.Expires)}
}

func (c *call) retainedMessage(v fsm.VhostInfo, name string) error {
	return c.withSession(v.Name, func(s *broker.Session) error {
		m, err := s.Retained(name)
		if err != nil {
			return err
		}
		var stored fsm.Message
		stored.Exchange, stored.RoutingKey, stored.Properties, stored.Body = topic.Exchange, topic.Key(name), m.Properties, m.Body
		o := messageObject(&stored, len(m.Body), "auto")
		delete(o, "redelivered")
		maps.Copy(o, retainedObject(v.Name, &m))
		return c.one(o)
	})
}

func nonzeroOrNull(n int64) any {
	if n == 0 {
		return nil
	}
	return n
}
