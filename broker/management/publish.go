package management

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// Limits on publishing over HTTP.
const (
	maxPublishRequest = 20 << 20 // bytes of JSON; RabbitMQ's default is slightly lower
	publishTimeout    = 30 * time.Second
	discardTimeout    = 2 * time.Second
	publishPartBytes  = 256 << 10
	maxExpiration     = 315_360_000_000 // milliseconds: ten years
)

var (
	errNoConfirm       = unavailable("the message was not confirmed in time, and may or may not be enqueued")
	errLargeProperties = &httpError{http.StatusRequestEntityTooLarge, errorBody{"bad_request",
		"the encoded properties exceed " + strconv.Itoa(native.MaxPropertyBytes) + " bytes; use fewer headers"}}
)

// publish publishes one message, and responds once it is replicated.
func (c *call) publish() error {
	v, x, err := c.lookupExchange()
	if err != nil {
		return err
	}
	if c.r.ContentLength < 0 || c.r.ContentLength > maxBody {
		if err := c.checkRequestSize(max(c.r.ContentLength, 0)); err != nil {
			if c.r.Header.Get("Expect") == "" {
				c.discardBody()
			}
			return err
		}
		c.r.Body = &checkedBody{ReadCloser: c.r.Body, check: c.checkRequestSize}
	}
	m, err := c.publication(x.Name)
	if m.RoutingKey != "" {
		c.unpublished = []string{x.Name, m.RoutingKey}
	}
	if err != nil {
		return err
	}
	m.Properties = broker.AddTimestamps(c.Broker, m.Properties)
	c.parsed = nil // the publish may wait
	c.held[valuesSlot].Release()
	return c.withSession(v.Name, func(s *broker.Session) error {
		ch, err := s.Channel(1) // counts the outcome
		if err != nil {
			return err
		}
		r, err := c.publishConfirmed(s, m)
		switch {
		case err != nil:
			return err
		case r.Code == fsm.QueueFull && (fsm.ExceedsVhostLimit(r.Message) || strings.HasPrefix(r.Message, "QUEUE_FULL - a new x-delay-id ")):
			return badRequest("%s", strings.TrimPrefix(r.Message, "QUEUE_FULL - "))
		case r.Code == fsm.QueueFull:
			const full = "a queue is full and rejected the message; check its length limits"
			if name := ch.FullQueue(r); name != "" {
				return badRequest(full+" (queue '%s')", name)
			}
			return badRequest(full)
		case r.Code != fsm.OK:
			return &broker.Error{Code: r.Code, Message: r.Message}
		case r.Routed == 0:
			ch.CountUnroutable(true)
		}
		ch.CountPublishes(1, true)
		ch.CountConfirms(1, 0)
		return c.ok(object{"routed": r.Routed > 0})
	})
}

// checkRequestSize refuses a request that does not fit the memory budget.
func (c *call) checkRequestSize(bytes int64) error {
	if err := c.Broker.CheckRequestSize(uint64(bytes)); err != nil {
		return &httpError{http.StatusRequestEntityTooLarge, errorBody{"bad_request", err.Error()}}
	}
	return nil
}

// discardBody skips a refused request's body for at most discardTimeout. Many clients read no
// response until they have sent everything, and would report only a closed connection.
func (c *call) discardBody() {
	_ = http.NewResponseController(c.w).SetReadDeadline(time.Now().Add(discardTimeout))
	_, _ = io.Copy(io.Discard, c.r.Body)
}

// checkedBody checks the size of a request body while it is read, in case none was declared.
type checkedBody struct {
	io.ReadCloser
	check func(bytes int64) error
	read  int64
}

func (b *checkedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.read += int64(n)
	if b.check(b.read) == nil {
		return n, err
	}
	// Skip the rest, so that the refusal names the whole size and the client reads it.
	rest, err := io.Copy(io.Discard, b.ReadCloser)
	return n, cmp.Or(err, b.check(b.read+rest))
}

// publishConfirmed publishes m and waits for its result. It refuses m during an alarm, where an
// AMQP client would be blocked.
func (c *call) publishConfirmed(s *broker.Session, m broker.Publication) (fsm.Result, error) {
	if err := s.PermitPublish(&m); err != nil { // before a part of the body reaches the log
		c.unpublished = nil
		return fsm.Result{}, err
	}
	if short := c.Broker.ShortOf(); short != "" {
		return fsm.Result{}, unavailable("publishing is blocked because a node is " + short)
	}
	// The first failure decides, and otherwise the result of the publish, which arrives last.
	outcome := make(chan fsm.Result, 1)
	finish := func(r fsm.Result) {
		select {
		case outcome <- r:
		default:
		}
	}
	var err error
	if len(m.Body) > fsm.MaxInlineBody {
		err = c.upload(s, &m, finish)
	}
	if err == nil {
		err = s.Publish(c.ctx, []broker.Publication{m}, broker.CompleterFunc(finish))
	}
	if err != nil && errors.Is(err, c.ctx.Err()) {
		err = unavailable("publishing is throttled or blocked, and the message was not enqueued")
	}
	if err != nil {
		return fsm.Result{}, err
	}
	c.unpublished = nil
	select {
	case r := <-outcome:
		return r, nil
	case <-c.ctx.Done():
		return fsm.Result{}, errNoConfirm
	}
}

// upload submits m's body in parts and makes m refer to them. It passes the results of the parts
// that fail to failed. Closing the session discards an unused upload.
func (c *call) upload(s *broker.Session, m *broker.Publication, failed func(fsm.Result)) error {
	done := broker.CompleterFunc(func(r fsm.Result) {
		if r.Code != fsm.OK {
			failed(r)
		}
	})
	whole, offset := m.Body, 0
	m.Body, m.Upload = nil, 1
	for part := range slices.Chunk(whole, publishPartBytes) {
		if err := s.BodyPart(c.ctx, m.Upload, uint64(offset), uint64(len(whole)), part, 0, done); err != nil {
			return err
		}
		offset += len(part)
	}
	return nil
}

// publication returns the message in the request body.
func (c *call) publication(exchange string) (m broker.Publication, err error) {
	b, err := c.body()
	if err != nil {
		return m, err
	}
	missing := slices.DeleteFunc([]string{"properties", "routing_key", "payload", "payload_encoding"},
		func(name string) bool {
			return b[name] != nil || name == "properties" && b["encoded_properties"] != nil
		})
	if len(missing) > 0 {
		return m, badRequest("key missing: %s", strings.Join(missing, ", "))
	}
	m.Exchange = exchange
	if m.RoutingKey, m.Properties, err = b.envelope(); err != nil {
		return m, err
	}
	properties, _ := b.nested("properties") // envelope has checked it
	c.warnOfSpelling(properties, slices.Sorted(maps.Values(propertyNames)))
	if m.Body, err = b.payload(); err != nil {
		return m, err
	}
	if limit := c.Node.MaxMessage; limit > 0 && uint64(len(m.Body)) > limit {
		return m, badRequest("the payload has %d bytes, but the maximum message size is %d", len(m.Body), limit)
	}
	return m, nil
}

// envelope returns the routing key and the encoded properties of a message.
func (b body) envelope() (key string, properties []byte, err error) {
	if key, err = b.shortText("routing_key"); err != nil {
		return "", nil, err
	}
	if b["encoded_properties"] != nil {
		properties, err = b.copiedProperties()
		return key, properties, err
	}
	fields, err := b.nested("properties")
	if err == nil {
		properties, err = fields.messageProperties()
	}
	return key, properties, err
}

func (b body) payload() ([]byte, error) {
	text, err := b.text("payload", "")
	if err != nil {
		return nil, err
	}
	switch encoding, err := b.keyword("payload_encoding", ""); {
	case err != nil:
		return nil, err
	case encoding == "string":
		return []byte(text), nil
	case encoding != "base64":
		return nil, badRequest("payload_encoding must be string or base64, not %.40q", encoding)
	}
	decoded, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(text, "=\r\n"))
	if err != nil {
		return nil, badRequest("payload is not valid base64: %v", err)
	}
	return decoded, nil
}

// shortText returns a string field that fits an AMQP short string.
func (b body) shortText(name string) (string, error) {
	text, err := b.text(name, "")
	if len(text) > fsm.MaxNameBytes {
		return "", badRequest("%s must not exceed %d bytes", name, fsm.MaxNameBytes)
	}
	return text, err
}

// messageProperties encodes the properties that b names. Zero values are kept.
func (b body) messageProperties() ([]byte, error) {
	if err := b.checkSpelling(slices.Sorted(maps.Values(propertyNames))); err != nil {
		return nil, err
	}
	properties := amqp091.PropertyBytes{0, 0}
	for _, property := range slices.Sorted(maps.Keys(propertyNames)) {
		if b[propertyNames[property]] == nil {
			continue
		}
		value, err := b.property(property)
		if err != nil {
			return nil, err
		}
		if len(value) <= native.MaxPropertyBytes { // avoids copying a value that cannot fit
			properties = properties.AppendWith(nil, property, append([]byte{}, value...))
		}
		if max(len(value), len(properties)) > native.MaxPropertyBytes {
			return nil, errLargeProperties
		}
	}
	if err := properties.Check(); err != nil {
		return nil, badRequest("%v", err)
	}
	return properties, nil
}

// property returns one property in the form that amqp091.PropertyBytes.AppendWith takes.
func (b body) property(property amqp091.Property) ([]byte, error) {
	name := propertyNames[property]
	switch property {
	case amqp091.PropertyHeaders:
		return b.table(name)
	case amqp091.PropertyTimestamp:
		seconds, err := b.number(name, 0, math.MaxInt)
		return binary.BigEndian.AppendUint64(nil, uint64(seconds)), err
	case amqp091.PropertyDeliveryMode, amqp091.PropertyPriority:
		n, err := b.number(name, 0, math.MaxUint8)
		return []byte{byte(n)}, err
	}
	text, err := b.shortText(name)
	switch {
	case err != nil:
	case property == amqp091.PropertyExpiration:
		if n, invalid := strconv.ParseInt(text, 10, 64); invalid != nil || n < 0 || n > maxExpiration {
			err = badRequest("expiration must be a number of milliseconds up to ten years, not %.40q", text)
		}
	case property == amqp091.PropertyReplyTo && text == broker.ReplyQueue:
		err = badRequest("reply_to %s needs a consumer on the same AMQP channel; name a queue", text)
	}
	return []byte(text), err
}
