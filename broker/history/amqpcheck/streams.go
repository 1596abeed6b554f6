package amqpcheck

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// streamExchange routes each message to all streams, so that it has the same offset in each. The
// stream without limits therefore shows what retention has removed from the others.
const streamExchange = "ac-streams"

// stream is a stream and its retention. A limit of 0 means none.
type stream struct {
	name     string
	maxBytes int
	maxAge   time.Duration // whole seconds
}

var (
	fullStream  = stream{name: "ac-log"}
	sizedStream = stream{name: "ac-log-sized", maxBytes: 1500}
	agedStream  = stream{name: "ac-log-aged", maxAge: 2 * time.Second}
	streams     = []stream{fullStream, sizedStream, agedStream}
)

// recordOverhead is what a message adds to a stream's size besides its body, properties, exchange
// and routing key.
const recordOverhead = 58

func (s stream) arguments() amqp091.Table {
	m := amqp091.Map{"x-queue-type": "stream"}
	if s.maxBytes > 0 {
		m["x-max-length-bytes"] = s.maxBytes
	}
	if s.maxAge > 0 {
		m["x-max-age"] = s.maxAge.String()
	}
	return table(m)
}

// The filter values of messages. One is a prefix of another, to expose an inexact comparison.
const (
	unlabelled  = ""
	commonLabel = "a" // selected by every cursor
	longerLabel = "ab"
	outputLabel = "tx" // of what transactions publish; their cursor does not select it
)

// filter selects messages by their labels, which may include unlabelled. nil selects all.
type filter []string

var filters = []filter{nil, nil, {commonLabel}, {longerLabel, unlabelled}, {outputLabel, longerLabel}}

func (f filter) selects(label string) bool { return f == nil || slices.Contains(f, label) }

// cursor is a named cursor. It is created at the first message, and its consumers have one filter.
type cursor struct {
	name          string
	stream        stream
	filter        filter
	transactional bool // its consumers settle in transactions
}

var cursors = []*cursor{
	{name: "all", stream: fullStream},
	{name: "forward", stream: fullStream, filter: filter{commonLabel}, transactional: true},
	{name: "overtaken", stream: sizedStream, filter: filter{commonLabel, unlabelled}},
}

// StreamCounts holds the number of events of each kind that concern streams.
type StreamCounts struct {
	Messages      int `json:"messages"`
	Subscriptions int `json:"subscriptions"`
	Delivered     int `json:"delivered"`
	Redelivered   int `json:"redelivered"`
	Overtaken     int `json:"overtaken"` // gaps within a subscription that retention explains
	Resumed       int `json:"resumed"`   // subscriptions that a cursor started after the first message
}

// streamRole is the client of each node that uses the streams.
var streamRole = role{name: "log", life: 100, consumes: true, scripts: []script{appendToStreams, browse, follow, follow}}

// StartStreams declares streams in the background, and then starts their clients. Call it between
// Start and Finish, once the cluster's feature level allows streams. Further calls do nothing.
func (w *Workload) StartStreams() {
	if w.streaming.Swap(true) {
		return
	}
	w.producers.Go(func() {
		if !w.administer(w.producing, "ac-log-setup", declareStreams) {
			return
		}
		for node := range w.config.Nodes {
			random := rand.New(rand.NewPCG(w.config.Seed, uint64(2000+node)))
			w.producers.Go(func() { w.runClient(w.producing, streamRole, node, random) })
		}
	})
}

// CursorAt records that a node has applied the given offset for a cursor. Finish checks that the
// cursor had then passed no pending message. Cursors of other clients are ignored.
func (w *Workload) CursorAt(stream, name string, offset uint64) {
	for _, c := range cursors {
		if c.stream.name == stream && c.name == name {
			w.streams.sawCursor(c, int(offset))
		}
	}
}

func declareStreams(ch *channel) {
	ch.call(&amqp091.ExchangeDeclare{Exchange: streamExchange, Type: "fanout", Durable: true})
	for _, s := range streams {
		ch.call(&amqp091.QueueDeclare{Queue: s.name, Durable: true, Arguments: s.arguments()})
		ch.call(&amqp091.QueueBind{Queue: s.name, Exchange: streamExchange})
	}
}

func deleteStreams(ch *channel) {
	for _, s := range streams {
		ch.call(&amqp091.QueueDelete{Queue: s.name})
	}
	ch.call(&amqp091.ExchangeDelete{Exchange: streamExchange})
}

// toStreams returns a publish to all streams.
func (ch *channel) toStreams(label string) *publish {
	p := &publish{exchange: streamExchange, id: ch.nextID()}
	p.entry = &entry{id: p.id, publisher: ch.name, number: ch.published, label: label, offset: -1}
	if label != unlabelled {
		p.properties.Headers = amqp091.Map{"x-stream-filter-value": label}
	}
	return p
}

// appendToStreams publishes to the streams, with confirms and without waiting for each.
func appendToStreams(ch *channel) {
	ch.selectConfirms()
	labels := []string{unlabelled, commonLabel, longerLabel}
	for ; ch.running(); ch.pause() {
		ch.publish(ch.toStreams(labels[ch.rand.IntN(len(labels))]))
		ch.awaitConfirms(publishWindow)
	}
	ch.awaitConfirms(0)
}

// finishStreams audits and deletes the streams, after their clients have stopped.
func (w *Workload) finishStreams() {
	if !w.streaming.Load() {
		return
	}
	run := func(name string, s script) bool {
		ctx, cancel := context.WithTimeout(w.running, w.config.Patience)
		defer cancel()
		done := w.administer(ctx, name, s)
		if !done && w.running.Err() == nil {
			w.config.History.Violation("client %s could not finish within %v", name, w.config.Patience)
		}
		return done
	}
	if run("ac-log-audit", auditStreams) {
		counts := w.streams.finish()
		w.count(func(c *Counts) { c.Streams = counts })
	}
	run("ac-log-cleanup", deleteStreams)
}

// auditPrefetch is the prefetch count with which the audit reads all messages.
const auditPrefetch = 500

// auditStreams shows the ledger all messages and where the streams and cursors start. Its last
// message marks the end, and gives each of its consumers something to receive.
func auditStreams(ch *channel) {
	declareStreams(ch) // the faults may have prevented it
	ch.selectConfirms()
	began, last := time.Now(), ch.toStreams(commonLabel)
	ch.publish(last)
	ch.awaitConfirms(0)

	r := ch.subscribe(&subscription{stream: fullStream, start: start{kind: atFirst}}, auditPrefetch)
	for seen := false; !seen && !ch.failed; r.settle(r.held[len(r.held)-1], ackAll) {
		ch.await("the audit of "+fullStream.name, func() bool { return len(r.held) > 0 })
		if ch.failed {
			return
		}
		seen = slices.ContainsFunc(r.held, func(h *reading) bool { return h.id == last.id })
	}
	r.cancel()

	firstOnly := []*subscription{{stream: sizedStream, start: start{kind: atFirst}}}
	for _, c := range cursors {
		if c.stream == fullStream { // elsewhere, a late publish could displace the last message
			firstOnly = append(firstOnly, c.subscription())
		}
	}
	for _, s := range firstOnly {
		r := ch.subscribe(s, 1)
		ch.await("the audit of "+s.String(), func() bool { return len(r.held) > 0 })
		r.cancel()
	}
	awaitAgeLimit(ch, ch.w.streams.sentSince(began.Add(-agedStream.maxAge)))
}

// awaitAgeLimit waits until agedStream retains at most the given number of messages.
func awaitAgeLimit(ch *channel, young int) {
	for deadline := time.Now().Add(ch.w.config.Patience); !ch.failed; time.Sleep(drainPoll) {
		q, ok := ch.call(&amqp091.QueueDeclare{Queue: agedStream.name, Passive: true}).method.(*amqp091.QueueDeclareOk)
		if !ok || int(q.MessageCount) <= young {
			return
		}
		if time.Now().After(deadline) {
			ch.violation("found %d messages in stream %s, %v after the last publish", q.MessageCount, agedStream.name, ch.w.config.Patience)
		}
	}
}
