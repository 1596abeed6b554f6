package native

import (
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// channel is a channel of a connection, with its queue of requests that wait for the Raft log. The
// queue stalls while the client does not read its responses.
type channel struct {
	// The embedded Channel is replaced when the client closes and reopens the channel number. While
	// requests are queued or running, only the goroutine that runs them may access this field.
	*broker.Channel
	// counted is the same value as Channel, for the goroutines that count publishes and results.
	counted    atomic.Pointer[broker.Channel]
	number     uint32
	connection *connection
	requests   *broker.Requests
	reopened   bool // a request to reopen the channel may still be queued; accessed only by the goroutine that reads frames
}

func newChannel(b *broker.Channel, n *connection) *channel {
	c := &channel{Channel: b, number: b.ID, connection: n, requests: n.NewRequests()}
	c.counted.Store(b)
	return c
}

// Complete implements broker.Completer by responding to the publish with request ID rid.
func (c *channel) Complete(rid uint64, r fsm.Result) {
	if r.Code == fsm.OK && r.Routed == 0 {
		c.counted.Load().CountUnroutable(false)
	}
	c.answer(rid, r)
}

// answer sends the response to a publish, which is its confirm.
func (c *channel) answer(rid uint64, r fsm.Result) {
	if r.Code == fsm.OK {
		c.counted.Load().CountConfirms(1, 0)
	} else {
		c.counted.Load().CountConfirms(0, 1)
		if name := c.counted.Load().FullQueue(r); name != "" {
			r.Message += ": queue '" + name + "'"
		}
	}
	ok := native.PublishOK{Reply: native.Reply{Head: native.Head{RID: rid, Channel: c.number}, Code: native.Code(r.Code), Message: r.Message, Of: native.TypePublish},
		Routed: r.Routed, Duplicate: r.Duplicate}
	c.connection.Out.Append(func(b []byte) []byte { return native.AppendPublishOK(b, &ok) })
}

// mandatory handles the result of a publish that has the mandatory flag. It returns the message to
// the client if the message was routed to no queue.
type mandatory struct {
	channel *channel
	publish native.Publish
}

func (m *mandatory) Complete(rid uint64, r fsm.Result) {
	if r.Code == fsm.OK && r.Routed == 0 {
		m.channel.counted.Load().CountUnroutable(true)
		m.channel.connection.sendReturn(&native.Return{Head: native.Head{RID: rid, Channel: m.channel.number}, Exchange: m.publish.Exchange,
			RoutingKey: m.publish.RoutingKey, Properties: m.publish.Properties, Body: m.publish.Body, Upload: m.publish.Upload})
	}
	m.channel.answer(rid, r)
}

// plainCompleter responds to a request whose response carries only a result code and text.
type plainCompleter struct {
	channel *channel
	of      native.Type
}

func (s plainCompleter) Complete(rid uint64, r fsm.Result) {
	reply := native.Reply{Head: native.Head{RID: rid, Channel: s.channel.number}, Code: native.Code(r.Code), Message: r.Message, Of: s.of}
	s.channel.connection.Out.Append(func(b []byte) []byte { return native.AppendReply(b, &reply) })
}

// settleCallback returns the callback that responds to an ack or nack request.
func (c *channel) settleCallback(of native.Type, rid uint64) func(fsm.Result, []broker.Range) {
	return func(r fsm.Result, unknown []broker.Range) {
		ok := native.SettleOK{Reply: native.Reply{Head: native.Head{RID: rid, Channel: c.number}, Code: native.Code(r.Code), Message: r.Message, Of: of}}
		for _, tags := range unknown {
			ok.Unknown = append(ok.Unknown, native.Range(tags))
		}
		c.connection.Out.Append(func(b []byte) []byte { return native.AppendSettleOK(b, &ok) })
	}
}

// publishBatch holds consecutive publishes of one channel that have been read but not yet submitted
// to the broker.
type publishBatch struct {
	channel *channel
	list    []broker.Publication
	bytes   int // total size of the batched publishes' frame payloads
}

// maxPending is the maximum number of publishes that a connection batches before submitting them to
// the broker.
const maxPending = 256

// publish adds a publish to the connection's current batch; bytes is the size of its frame payload.
// A batch that has to wait takes only one slot in the channel's bounded request queue. An invalid
// publish is rejected without affecting the rest of the batch.
func (n *connection) publish(c *channel, p *native.Publish, bytes int) {
	m := broker.Publication{Exchange: p.Exchange, RoutingKey: p.RoutingKey, Properties: p.Properties, Body: p.Body, Upload: p.Upload,
		Producer: p.Producer, Sequence: p.Sequence, Token: p.RID}
	err := checkPublish(p.Exchange, p.RoutingKey, p.Properties, p.Body, p.Upload)
	if err == nil {
		m.Properties = broker.AddTimestamps(n.server.broker, m.Properties)
		err = n.session.PermitPublish(&m)
	} else {
		broker.ReportDiscard(n.session, fsm.MessageRefused, err.Error(), p.Exchange, p.RoutingKey)
	}
	if err != nil {
		if p.Upload != 0 {
			c.requests.Do(0, func() { n.session.DropUpload(p.Upload) }) // queued so that it runs after the body's queued parts
		}
		n.fail(native.TypePublish, p.Head, err)
		return
	}
	if p.Mandatory || p.Upload != 0 { // a refused upload must not fail the rest of a batch
		var done broker.Completer = c
		if p.Mandatory {
			done = &mandatory{c, *p}
		}
		n.flush()
		n.submit(c, bytes, []broker.Publication{m}, done)
		return
	}
	if n.batch.channel != c {
		n.flush()
		n.batch.channel = c
	}
	n.batch.list = append(n.batch.list, m)
	n.batch.bytes += bytes
	if len(n.batch.list) >= maxPending {
		n.flush()
	}
}

// flush submits the connection's batched publishes to the broker.
func (n *connection) flush() {
	if len(n.batch.list) == 0 {
		return
	}
	n.submit(n.batch.channel, n.batch.bytes, n.batch.list, n.batch.channel)
	clear(n.batch.list)
	n.batch.list, n.batch.bytes = n.batch.list[:0], 0
}

// submit passes publishes to the broker immediately if possible. If the channel has queued
// requests, or publishing is blocked or throttled, the publishes wait in the channel's request
// queue so that the connection can keep reading acknowledgements. The caller may reuse list
// afterwards.
func (n *connection) submit(c *channel, bytes int, list []broker.Publication, done broker.Completer) {
	if c.requests.Busy() || !n.session.LetIn(len(list)) {
		list = slices.Clone(list)
		release := n.session.HoldPublish()
		c.requests.Do(bytes, func() {
			defer release()
			c.CountPublishes(len(list), true)
			n.failAll(n.session.Publish(n.Context(), list, done), list, done)
		})
		return
	}
	c.CountPublishes(len(list), true)
	n.failAll(n.session.Submit(n.Context(), list, done), list, done)
}

// failAll completes every publish in list with err. It does nothing if err is nil.
func (n *connection) failAll(err error, list []broker.Publication, done broker.Completer) {
	if err == nil {
		return
	}
	e := broker.AsError(err)
	for i := range list {
		broker.ReportDiscard(n.session, fsm.MessageRefused, e.Message, list[i].Exchange, list[i].RoutingKey)
		done.Complete(list[i].Token, fsm.Result{Code: e.Code, Message: e.Message})
	}
}
