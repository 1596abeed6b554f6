package management

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Limits on a response that contains messages.
const (
	maxMessages      = 10_000
	maxMessageBytes  = 4 << 20 // approximate limit on the total size of bodies and properties
	defaultPeekBytes = 4 << 10 // default bytes per body in a peek
	maxPosition      = 1 << 62 // bounds the numbers that select messages
)

// messageObject returns a message in RabbitMQ's JSON format.
func messageObject(m *fsm.Message, truncate int, encoding string) object {
	body := m.Body[:min(len(m.Body), truncate)]
	o := object{"payload_bytes": len(m.Body), "redelivered": m.Redelivered, "exchange": m.Exchange, "routing_key": m.RoutingKey,
		"properties": propertiesObject(reserved.Strip(m.Properties))}
	if encoding == "auto" && utf8.Valid(body) {
		o["payload"], o["payload_encoding"] = string(body), "string"
	} else {
		o["payload"], o["payload_encoding"] = base64.StdEncoding.EncodeToString(body), "base64"
	}
	return o
}

func propertiesObject(properties []byte) object {
	o := object{}
	for property, value := range amqp091.PropertyBytes(properties).All() {
		switch name := propertyNames[property]; {
		case property == amqp091.PropertyHeaders:
			text, _ := json.Marshal(fromTable(value)) // cannot fail; the text needs far less memory
			o[name] = json.RawMessage(text)
		case property == amqp091.PropertyTimestamp:
			o[name] = int64(beUint64(value))
		case property.Text():
			o[name] = string(value)
		default:
			o[name] = value[0]
		}
	}
	return o
}

func beUint64(b []byte) (n uint64) {
	for _, x := range b {
		n = n<<8 | uint64(x)
	}
	return n
}

var propertyNames = map[amqp091.Property]string{amqp091.PropertyContentType: "content_type", amqp091.PropertyContentEncoding: "content_encoding",
	amqp091.PropertyHeaders: "headers", amqp091.PropertyDeliveryMode: "delivery_mode", amqp091.PropertyPriority: "priority",
	amqp091.PropertyCorrelationID: "correlation_id", amqp091.PropertyReplyTo: "reply_to", amqp091.PropertyExpiration: "expiration",
	amqp091.PropertyMessageID: "message_id", amqp091.PropertyTimestamp: "timestamp", amqp091.PropertyType: "type",
	amqp091.PropertyUserID: "user_id", amqp091.PropertyAppID: "app_id", amqp091.PropertyClusterID: "cluster_id"}

// getMessages implements RabbitMQ's get endpoint. It takes messages from the queue, and then
// acknowledges, rejects or requeues them.
func (c *call) getMessages() error {
	v, q, err := c.lookupQueue()
	if err != nil {
		return err
	}
	b, err := c.body()
	if err != nil {
		return err
	}
	count, err := b.number("count", 1, maxMessages)
	if err != nil {
		return err
	}
	truncate, err := b.number("truncate", maxMessageBytes, maxMessageBytes)
	if err != nil {
		return err
	}
	mode, err := b.keyword("ackmode", "")
	if err != nil {
		return err
	}
	encoding, err := b.keyword("encoding", "auto")
	if err != nil {
		return err
	}
	var kind fsm.SettleKind
	switch mode {
	case "ack_requeue_false":
		kind = fsm.Acknowledge
	case "reject_requeue_false":
		kind = fsm.Reject
	case "ack_requeue_true", "reject_requeue_true":
		kind = fsm.Return
	default:
		return badRequest("ackmode must be ack_requeue_true, ack_requeue_false, reject_requeue_true or reject_requeue_false, not %.40q", mode)
	}
	if kind != fsm.Return {
		if err := checkDestructiveGet(c.r.URL.RawQuery, b); err != nil {
			return err
		}
	}
	if encoding != "auto" && encoding != "base64" {
		return badRequest("encoding must be auto or base64, not %.40q", encoding)
	}
	if err := c.acquire(messagesSlot); err != nil {
		return err
	}
	return c.withSession(v.Name, func(s *broker.Session) error {
		ch, err := s.Channel(1)
		if err != nil {
			return err
		}
		// A get that removes messages must not truncate them unless the client asked for that.
		needFullBody := b["truncate"] == nil && kind != fsm.Return
		items, budget, last, oversizedBytes := []object{}, maxMessageBytes, uint64(0), 0
		var viewer amqp10Viewer
		for found := true; found && len(items) < count && budget > 0 && oversizedBytes == 0; {
			if found, err = ch.Get(c.ctx, q.Name, false, func(d *broker.Delivery, ready uint64) {
				if needFullBody && len(d.Message.Body) > truncate {
					oversizedBytes = len(d.Message.Body)
					return
				}
				o := messageObject(d.Message, truncate, encoding)
				o["message_count"] = ready
				start, original := d.Message.Body[:min(len(d.Message.Body), truncate)], convert.PropertiesJSON(d.Message.Properties)
				viewer.addBody(o, d.Message.Properties, start, len(d.Message.Body))
				addAMQP10Properties(o, original)
				items, last = append(items, o), d.Tag
				budget -= len(start) + len(d.Message.Properties) + len(original)
			}); err != nil {
				return err // closing the session requeues the messages taken so far
			}
		}
		if oversizedBytes > 0 {
			c.settle(ch, fsm.Return, last+1, last+1)
		}
		if oversizedBytes > 0 && last == 0 {
			return badRequest("the message has %d bytes, but a response is limited to %d; set truncate, or fetch the message over AMQP", oversizedBytes, truncate)
		}
		if last > 0 && kind != fsm.Return {
			return c.sendAndRemove(items, func() { c.settle(ch, kind, 1, last) })
		}
		if last > 0 {
			c.settle(ch, kind, 1, last)
		}
		return c.ok(items)
	})
}

// sendAndRemove calls remove only once the items are written to the connection. A newline follows,
// so that the client sees the end of the response only after the removal.
func (c *call) sendAndRemove(items []object, remove func()) error {
	data, err := json.Marshal(items)
	if err = cmp.Or(err, c.r.Context().Err()); err != nil {
		return err
	}
	setJSONHeaders(c.w.Header())
	c.w.Header().Set("Content-Length", strconv.Itoa(len(data)+1))
	if _, err := c.w.Write(data); err == nil && http.NewResponseController(c.w).Flush() == nil {
		remove()
		_, _ = c.w.Write([]byte{'\n'})
	}
	return nil
}

// checkDestructiveGet checks the options of a get that does not requeue. Clients that support old
// versions of RabbitMQ send requeue as well as ackmode; the two must agree.
func checkDestructiveGet(rawQuery string, b body) error {
	requeue, err := b.flag("requeue")
	if err != nil {
		return err
	}
	if requeue {
		return badRequest("requeue is true, but ackmode %s removes the messages", b["ackmode"])
	}
	return getOptions.check(rawQuery, b)
}

// settle acknowledges, rejects or requeues a range of delivery tags, and waits until that is
// applied or requestTimeout has passed. It reports no error: messages that are not settled return to
// the queue.
func (c *call) settle(ch *broker.Channel, kind fsm.SettleKind, from, to uint64) {
	settled := make(chan struct{})
	ch.Settle(kind, []broker.Range{{From: from, To: to}}, func(fsm.Result, []broker.Range) { close(settled) })
	select {
	case <-settled:
	case <-time.After(requestTimeout): // the request's own time may have gone into sending the response
	}
}

// number returns an integer field between 0 and limit, or fallback if it is absent. It also accepts
// strings, which some tools send.
func (b body) number(name string, fallback, limit int) (int, error) {
	var text string
	switch v := b[name].(type) {
	case nil:
		return fallback, nil
	case json.Number:
		text = strings.TrimSuffix(v.String(), ".0")
	case string:
		text = v
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > limit {
		return 0, badRequest("%s must be an integer between 0 and %d, not %.60v", name, limit, b[name])
	}
	return n, nil
}

// peekMessages lists a queue's messages without changing them. It is a Warren extension.
func (c *call) peekMessages() error {
	v, q, err := c.lookupQueue()
	if err != nil {
		return err
	}
	return c.peek(v.Name, broker.Peek{Queue: q.Name}, isStream(&q))
}

// peek completes p from the query, and responds with its messages.
func (c *call) peek(vhost string, p broker.Peek, stream bool) (err error) {
	query := c.r.URL.Query()
	b := body{}
	for _, name := range []string{"offset", "limit", "truncate", "from", "body_offset"} {
		if query.Has(name) {
			b[name] = query.Get(name)
		}
	}
	p.Filter, p.Room = filterOf(query.Get("key"), query.Get("body"), query["header"]), maxMessageBytes
	numbers := map[string]int{"offset": 0, "limit": 100, "truncate": defaultPeekBytes, "from": 0, "body_offset": 0}
	for name := range numbers {
		if numbers[name], err = b.number(name, numbers[name], maxPosition); err != nil {
			return err
		}
	}
	p.Skip, p.From, p.Limit = uint64(numbers["offset"]), uint64(numbers["from"]), uint32(min(numbers["limit"], maxMessages))
	p.Truncate, p.BodyOffset = uint32(min(numbers["truncate"], maxMessageBytes)), uint64(numbers["body_offset"])
	if err := c.acquire(messagesSlot); err != nil {
		return err
	}
	return c.withSession(vhost, func(s *broker.Session) error {
		got, err := s.Peek(c.ctx, p)
		if err != nil {
			return err
		}
		items := make([]object, len(got.Messages))
		var viewer amqp10Viewer
		for i := range got.Messages {
			if items[i] = peekedObject(&got.Messages[i]); stream {
				items[i]["stream_offset"] = got.Messages[i].StreamOffset()
			}
			if queryFlag(query, "encoded_properties") {
				items[i]["encoded_properties"] = base64.StdEncoding.EncodeToString(got.Messages[i].Properties)
			}
			if m := &got.Messages[i]; p.BodyOffset == 0 {
				viewer.addBody(items[i], m.Properties, m.Body, m.BodyBytes)
			}
		}
		o := object{"messages": items, "skipped": got.Skipped, "next": got.Next, "last": got.Last}
		if p.Filter.Body != "" { // older releases ignore the parameter
			o["body"] = p.Filter.Body
		}
		return c.ok(o)
	})
}

func peekedObject(m *broker.PeekedMessage) object {
	o := messageObject(&m.Message, len(m.Body), "auto")
	o["payload_bytes"] = m.BodyBytes
	o["sequence"], o["delivery_count"], o["deaths"], o["priority_level"] = m.Sequence, m.DeliveryCount, m.Died(), m.Priority
	o["id"] = strconv.FormatUint(m.ID[0], 10) + "-" + strconv.FormatUint(m.ID[1], 10)
	o["state"] = m.State.String()
	addAMQP10Properties(o, m.AMQP10Properties)
	if m.Dying {
		o["reason"] = m.Reason.String()
	}
	if m.Expires != 0 {
		o["expires"] = time.UnixMilli(max(m.Expires, -m.Expires)).UTC().Format(time.RFC3339Nano)
	}
	if m.State == broker.Deferred && m.NotBefore != 0 {
		o["not_before"] = time.UnixMilli(m.NotBefore).UTC().Format(time.RFC3339Nano)
	}
	if h := m.Holder; h != nil {
		holder := object{"since": time.UnixMilli(h.Since).UTC().Format(time.RFC3339Nano)}
		if h.Client.Peer != "" { // the client is zero if its connection is hidden
			holder["connection"], holder["channel"], holder["consumer_tag"] = h.Client.Label(), h.Channel, h.ConsumerTag
		}
		o["holder"] = holder
	}
	return o
}

func filterOf(key, text string, headers []string) broker.Filter {
	f := broker.Filter{Key: key, Body: text}
	for _, h := range headers {
		name, value, given := strings.Cut(h, "=")
		f.Headers = append(f.Headers, broker.HeaderFilter{Name: name, Value: value, Exists: !given})
	}
	return f
}

// moveMessages moves one batch of messages. To continue, the client repeats the request with the
// fields "next", "upto" and "limit" from the response. It is a Warren extension.
func (c *call) moveMessages() error { return c.moveFromQueue(broker.Move{}) }

// moveFromQueue completes m from the request, and performs one step of it.
func (c *call) moveFromQueue(m broker.Move) error {
	v, q, err := c.lookupQueue()
	if err != nil {
		return err
	}
	b, err := c.body()
	if err != nil {
		return err
	}
	m.Queue = q.Name
	if err := b.move(&m); err != nil {
		return err
	}
	return c.moveStep(v.Name, m)
}

func (c *call) moveStep(vhost string, m broker.Move) error {
	return c.withSession(vhost, func(s *broker.Session) error {
		got, err := s.Move(c.ctx, m)
		if err != nil {
			return err
		}
		o := object{"matched": got.Matched, "moved": got.Moved, "held": got.Held, "kept": got.Kept, "next": got.Next, "upto": got.Upto}
		if m.Limit > 0 {
			o["limit"] = m.Limit - got.Moved // the remaining limit; if it is 0, "next" is 0 too
		}
		if got.Reason != "" {
			o["reason"] = got.Reason
		}
		if got.Scheduled > 0 {
			o["scheduled"] = got.Scheduled
		}
		return c.ok(o)
	})
}

var targets = map[string]broker.Target{"queue": broker.TargetQueue, "exchange": broker.TargetExchange, "first_queue": broker.TargetFirstQueue,
	"first_exchange": broker.TargetFirstExchange, "nowhere": broker.TargetNowhere}

// move fills m with the move parameters in the request body.
func (b body) move(m *broker.Move) (err error) {
	target, err := b.keyword("target", "")
	if err != nil {
		return err
	}
	known := false
	if m.Target, known = targets[target]; !known {
		return badRequest("target must be queue, exchange, first_queue, first_exchange or nowhere, not %.40q", target)
	}
	for name, to := range map[string]*string{"to": &m.To, "to_key": &m.Key} {
		if *to, err = b.text(name, ""); err != nil {
			return err
		}
	}
	if m.To != "" && m.Target != broker.TargetQueue && m.Target != broker.TargetExchange {
		return badRequest("to does not apply to target %s", target)
	}
	if m.Key != "" && m.Target != broker.TargetExchange {
		return badRequest("to_key does not apply to target %s", target)
	}
	if m.Target == broker.TargetExchange {
		m.To = exchangeName(m.To)
	}
	if len(m.Key) > fsm.MaxNameBytes {
		return badRequest("to_key must not exceed %d bytes", fsm.MaxNameBytes)
	}
	if b["trash"] != nil && m.Target != broker.TargetNowhere {
		return badRequest("trash does not apply to target %s", target)
	}
	return b.selection(m)
}

// selection fills m with the parameters that do not depend on its target.
func (b body) selection(m *broker.Move) (err error) {
	var key, inBody string
	for name, to := range map[string]*string{"key": &key, "body": &inBody} {
		if *to, err = b.text(name, ""); err != nil {
			return err
		}
	}
	if b["body"] == "" {
		return badRequest("body must not be empty; leave it out to select messages with any body")
	}
	var headers []string
	switch list := b["headers"].(type) {
	case nil:
	case []any:
		for _, h := range list {
			text, ok := h.(string)
			if !ok {
				return badRequest("headers must be a list of strings of the form NAME=VALUE or NAME")
			}
			headers = append(headers, text)
		}
	default:
		return badRequest("headers must be a list of strings of the form NAME=VALUE or NAME")
	}
	m.Filter = filterOf(key, inBody, headers)
	for name, to := range map[string]*bool{"restore": &m.Restore, "dry_run": &m.DryRun, "evict": &m.Evict, "trash": &m.Restorable} {
		if b[name] == "" {
			return badRequest("%s must be true or false, not an empty string", name)
		}
		if *to, err = b.flag(name); err != nil {
			return err
		}
	}
	for name, to := range map[string]*uint64{"limit": &m.Limit, "next": &m.From, "upto": &m.Upto} {
		n, err := b.number(name, 0, maxPosition)
		if err != nil {
			return err
		}
		*to = uint64(n)
	}
	return nil
}
