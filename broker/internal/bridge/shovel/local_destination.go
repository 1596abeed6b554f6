package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

// commandBytes limits the messages of one command. It is below fsm.MaxInlineBody, so a message that
// needs an upload is alone.
const commandBytes = 512 << 10

// localDestination publishes in this cluster. Each send is one command, in which no queue accepts
// a message after it has refused one.
type localDestination struct {
	localLink
	broker   *broker.Broker
	uploads  *uploadGate
	to       *spec.Destination
	deferral deferral
	exchange atomic.Pointer[string] // to which it publishes; nil if that is not known yet
}

func openLocalDestination(ctx context.Context, e localEnd, to *spec.Destination, uploads *uploadGate,
	limits deferral) (destination, error) {
	d := &localDestination{broker: e.broker, uploads: uploads, to: to, deferral: limits}
	d.exchange.Store(to.Exchange)
	return d, d.open(ctx, e, noDeliveries{}, func(error) {})
}

func (d *localDestination) blocked() bool { return d.broker.Blocked() }

func (d *localDestination) stalled() bool { return d.blocked() || d.session.Throttled() }

func (d *localDestination) send(ctx context.Context, batch []*message) error {
	batch = batch[:prefixLength(batch, commandBytes)]
	// A publish would also go to the queues in CC and BCC, so such messages are enqueued instead.
	queue, direct := d.onlyQueue()
	enqueues := func(m *message) bool { return d.to.KeepRoute || direct && hasCC(m) }
	if i := slices.IndexFunc(batch, func(m *message) bool { return enqueues(m) != enqueues(batch[0]) }); i > 0 {
		batch = batch[:i]
	}
	if unreserve := batch[0].unreserve; unreserve != nil {
		defer unreserve() // even after a refusal, so that the destination's consumers can make room
	}
	list := make([]broker.Publication, len(batch))
	for i, m := range batch {
		list[i] = broker.Publication{Exchange: m.exchange, RoutingKey: m.routingKey, Properties: m.properties,
			Body: m.body}
		if !direct && d.to.Key != nil && hasCC(m) { // dest-exchange-key replaces all of the message's keys
			list[i].Properties = withoutHeader(withoutHeader(m.properties, "CC"), "BCC")
		}
		if !d.to.KeepRoute && d.to.StreamCursor == "" { // a migrated message keeps its times
			list[i].Properties = broker.AddTimestamps(d.broker, list[i].Properties)
		}
		if err := d.check(&list[i]); err != nil {
			return err
		}
	}
	defer d.uploads.wait(ctx, int64(len(list[0].Body)))()
	if err := d.session.Upload(ctx, &list[0]); err != nil {
		return err
	}
	var err error
	switch {
	case d.to.StreamCursor != "":
		err = d.copy(ctx, batch, list)
	case enqueues(batch[0]):
		err = d.enqueue(ctx, queue, batch, list)
	case !direct && d.deferral.machine.FeatureLevel() >= fsm.LevelDeferral:
		err = d.publishOrDefer(ctx, batch, list)
	default:
		err = d.publish(ctx, batch, list)
	}
	switch {
	case hasCode(err, fsm.QueueFull):
		return explainRefusal(err, queue)
	case hasCode(err, fsm.ContentTooLarge):
		return unacceptable(err)
	default:
		return err
	}
}

var fullQueue = regexp.MustCompile(`(?s)^QUEUE_FULL - queue '(.*)' in vhost '`)

// explainRefusal converts an error with the code QueueFull. queue is the only destination, or "". Names
// are quoted so that nodeinfo.HideNames finds them.
func explainRefusal(err error, queue string) error {
	text := broker.AsError(err).Message
	switch match := fullQueue.FindStringSubmatch(text); {
	case match != nil:
		return refusal(queueIsFull(match[1]))
	case fsm.ExceedsVhostLimit(text):
		return refusal("its vhost is full")
	case queue != "":
		return refusal(queueIsFull(queue) + ", or its vhost is")
	}
	return errRefused
}

// onlyQueue returns the queue that the shovel's definition names for all messages, if there is one.
func (d *localDestination) onlyQueue() (name string, ok bool) {
	if to := d.to; to.Exchange != nil && *to.Exchange == "" && to.Key != nil {
		return *to.Key, true
	}
	return d.to.Queue, d.to.Queue != ""
}

// hasCC reports whether a message has further routing keys in its headers.
func hasCC(m *message) bool { return len(fsm.RoutingKeysInHeaders(m.properties)) > 0 }

// mayMissQueue reports whether a publish can be confirmed although its queue does not exist.
func mayMissQueue(m *message) bool {
	return hasCC(m) || convert.IsCancellation(m.properties) || mayBeDelayed(m)
}

// mayBeDelayed reports whether a message has an x-delay that is not over.
func mayBeDelayed(m *message) bool {
	delay, _ := m.properties.Headers().Lookup("x-delay")
	ms, isNumber := delay.Int()
	return delay.Tag != 0 && (!isNumber || ms > 0)
}

// check refuses what the protocol front ends refuse.
func (d *localDestination) check(p *broker.Publication) error {
	if !fsm.ValidExpiration(p.Properties) {
		return unacceptable(errors.New("its expiration is invalid"))
	}
	if r := fsm.CheckProperties(p.Properties); r.Code != fsm.OK {
		return unacceptable(errors.New(r.Message))
	}
	if d.to.KeepRoute {
		return nil
	}
	if e, found := d.session.FindExchange(p.Exchange); found && e.Internal {
		return fmt.Errorf("exchange %q is internal", p.Exchange)
	}
	return nil
}

func (d *localDestination) enqueue(ctx context.Context, queue string, batch []*message, list []broker.Publication) error {
	n, err := d.session.Enqueue(ctx, queue, list)
	for _, m := range batch[:n] {
		m.confirmed = true
	}
	return err
}

// copied returns dest-stream-cursor, which is zero if it does not exist.
func (d *localDestination) copied(ctx context.Context) (broker.CursorState, error) {
	if r := fsm.CheckCursorName(d.to.StreamCursor); r.Code != fsm.OK {
		return broker.CursorState{}, fatalError{errors.New("dest-stream-cursor: " + r.Message)}
	}
	cursors, err := d.session.Cursors(ctx, d.to.Queue)
	for _, c := range cursors {
		if c.Name == d.to.StreamCursor {
			return c, nil
		}
	}
	return broker.CursorState{}, err
}

// copy fails with errStartOver if the cursor is not where the batch continues, as after an earlier
// copy whose result was lost.
func (d *localDestination) copy(ctx context.Context, batch []*message, list []broker.Publication) error {
	c := broker.StreamCopy{Cursor: d.to.StreamCursor, From: batch[0].after}
	for _, m := range batch {
		c.Offsets = append(c.Offsets, m.offset)
		c.Origins = append(c.Origins, m.origin)
	}
	n, err := d.session.CopyToStream(ctx, d.to.Queue, list, c)
	for _, m := range batch[:n] {
		m.confirmed = true
	}
	if hasCode(err, fsm.ResourceLocked) {
		return errStartOver
	}
	return err
}

// publish uses a transaction, so that a full queue leaves no copies in other queues for the retry
// to duplicate.
func (d *localDestination) publish(ctx context.Context, batch []*message, list []broker.Publication) error {
	if d.to.Queue != "" && slices.ContainsFunc(batch, mayMissQueue) {
		if _, err := d.count(ctx, d.to.Queue); err != nil {
			return fmt.Errorf("queue %q: %w", d.to.Queue, err)
		}
	}
	r, err := d.commit(ctx, list)
	if half := len(batch) / 2; half > 0 && hasCode(err, fsm.PreconditionFailed) { // too many copies
		if err := d.publish(ctx, batch[:half], list[:half]); err != nil {
			return err
		}
		return d.publish(ctx, batch[half:], list[half:])
	}
	if err != nil {
		return err
	}
	return d.confirm(batch, r.Parts)
}

// confirm applies the result of each message, and returns why the first unconfirmed one is so.
func (d *localDestination) confirm(batch []*message, results []fsm.Result) (err error) {
	for i, r := range results {
		if r.Code != fsm.OK {
			err = cmp.Or[error](err, &broker.Error{Code: r.Code, Message: r.Message})
		} else { // an exchange that drops a duplicate has stored the original
			err = cmp.Or(err, batch[i].confirm(d.to, r.Routed > 0 || r.Messages > 0))
		}
	}
	return err
}

// commit publishes in one command, which evicts nothing from a queue that a restore holds.
func (d *localDestination) commit(ctx context.Context, list []broker.Publication) (fsm.Result, error) {
	if queue, direct := d.onlyQueue(); direct && d.deferral.machine.EvictsOnlyForClients(d.vhost(), queue) {
		return d.channel.PublishOrDefer(ctx, list, d.deferral.messages, d.deferral.bytes)
	}
	operations := make([]broker.Operation, len(list))
	for i := range list {
		operations[i].Publication = list[i]
	}
	return d.channel.Commit(ctx, operations)
}
