package fsm

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/tables/upload"
)

const (
	maxOutcomes = 64  // per message, besides those of the queues that the Watch names
	reportSteps = 256 // collected before they are reported
)

// stepRecorder collects the steps of the current entry for a Watch. Its methods only read the state,
// and do nothing without a Watch.
type stepRecorder struct {
	watch   *Watch
	batch   uint64
	command int
	begun   bool // begin was called for the current command
	steps   []MessageStep
	will    string  // the MQTT client whose will is being published
	refused Command // the publish for which the queue full has refused the current command
	full    *queue

	// These describe the message that is being routed, if it is watched.
	routing  bool
	at       int      // index in steps
	names    []string // from Watch.Vhosts
	unrouted string   // the reason if it gets no outcome
}

func (r *stepRecorder) flush() {
	if len(r.steps) > 0 {
		r.watch.Report(r.batch, r.steps)
		clear(r.steps)
		if r.steps = r.steps[:0]; cap(r.steps) > 2*reportSteps {
			r.steps = nil
		}
	}
}

func (r *stepRecorder) add(event MessageEvent, reason string, v *vhost, q *queue) *MessageStep {
	if len(r.steps) >= reportSteps && !r.routing {
		r.flush()
	}
	r.steps = append(r.steps, MessageStep{Event: event, Reason: reason, Command: r.command,
		Vhost: VhostInfo{v.number, v.name}, Place: placeOf(q)})
	return &r.steps[len(r.steps)-1]
}

func placeOf(q *queue) MessagePlace {
	switch {
	case q == nil:
		return MessagePlace{}
	case q.target != nil:
		return MessagePlace{Queue: q.number, Name: q.target.name}
	case q.isDelayQueue():
		return MessagePlace{Queue: q.number, Name: q.delayingName(""), Exchange: true}
	}
	return MessagePlace{Queue: q.number, Name: q.name, Stream: q.stream != nil, Exclusive: q.exclusive}
}

// watchesAll reports whether every message of v is watched, in which case steps need reasons.
func (r *stepRecorder) watchesAll(v *vhost) (all bool) {
	if r.watch != nil {
		_, all = r.watch.Vhosts[v.number]
	}
	return all
}

func messageOf(p *Publish, body []byte) *Message {
	return &Message{Exchange: p.Exchange, RoutingKey: p.RoutingKey, Properties: p.Properties, Body: body}
}

// begin starts the step of a message that is routed, which end completes. v may be nil.
func (r *stepRecorder) begin(event MessageEvent, reason string, v *vhost, p *Publish, body []byte) {
	if r.watch == nil || v == nil {
		return
	}
	r.begun = true
	if names, all := r.watch.Vhosts[v.number]; all || r.watch.Selects != nil && r.watch.Selects(p.Properties) {
		r.add(event, reason, v, nil).Message = messageOf(p, body)
		r.routing, r.at, r.names, r.unrouted = true, len(r.steps)-1, names, "the exchange does not exist"
	}
}

func (r *stepRecorder) beginPublish(v *vhost, p *Publish, uploads *upload.Table) {
	var body []byte
	if uploads.HasBody(p) {
		body = uploads.Body(p)
	}
	r.begin(MessagePublished, "", v, p, body)
	if r.routing && r.will != "" {
		r.steps[r.at].Reason = "the will of MQTT client '" + r.will + "'"
	}
}

// retained corrects the outcome of the last publish, if that is p and has reached no queue.
func (r *stepRecorder) retained(p *Publish) {
	if len(r.steps) == 0 {
		return
	}
	s := &r.steps[len(r.steps)-1]
	if s.Command != r.command || s.Message == nil || s.Message.RoutingKey != p.RoutingKey || s.Outcomes[0].Event != MessageUnroutable {
		return
	}
	s.Outcomes[0] = MessageOutcome{Event: MessageStored, Reason: "retained, without a current subscriber"}
	if len(p.Body) == 0 {
		s.Outcomes[0] = MessageOutcome{Event: MessageDeleted, Reason: "it clears the retained message"}
	}
}

// beginAt is begin for a message that is stored in q without passing its exchange.
func (r *stepRecorder) beginAt(q *queue, p *Publish, body []byte) {
	r.begin(MessagePublished, "directly to the queue", q.vhost, p, body)
	if r.routing {
		r.steps[r.at].Place = placeOf(q)
	}
}

// beginFrom is begin for a message that leaves q.
func (r *stepRecorder) beginFrom(event MessageEvent, reason string, q *queue, sequence uint64, p *Publish, body []byte) {
	r.begin(event, reason, q.vhost, p, body)
	if r.routing {
		s := &r.steps[r.at]
		s.Place, s.Runs, s.Count = placeOf(q), []Run{{From: sequence, To: sequence}}, 1
	}
}

// becomes replaces the current message with its dead letter.
func (r *stepRecorder) becomes(exchange, key string, properties []byte) {
	if r.routing {
		s := &r.steps[r.at]
		s.Original, s.Message = s.Message, &Message{Exchange: exchange, RoutingKey: key, Properties: properties, Body: s.Message.Body}
	}
}

// routed records the exchanges that the current message has just passed.
func (r *stepRecorder) routed(by *router) {
	if !r.routing {
		return
	}
	s := &r.steps[r.at]
	for _, e := range by.exchanges {
		if slices.Contains(r.names, e.name) {
			s.Exchanges = append(s.Exchanges, e.name)
		}
	}
	for _, e := range by.duplicate {
		r.outcome(MessageDuplicate, "exchange '"+e.name+"' has already seen it", nil)
	}
	switch {
	case len(by.queues) > 0:
		r.unrouted = "dead-lettering it again would form a cycle"
	case by.unselected > 0:
		r.unrouted = "the matching MQTT subscriptions do not take it"
	case s.Message.Exchange == "":
		r.unrouted = "no queue is named like the routing key"
	default:
		r.unrouted = "no binding leads to a queue"
	}
}

// outcome adds an outcome to the current message, and returns it unless it is omitted. q may be nil.
func (r *stepRecorder) outcome(event MessageEvent, reason string, q *queue) *MessageOutcome {
	if !r.routing {
		return nil
	}
	s, place := &r.steps[r.at], placeOf(q)
	if len(s.Outcomes) >= maxOutcomes && (q == nil || !slices.Contains(r.names, place.Name)) {
		s.Omitted++
		return nil
	}
	s.Outcomes = append(s.Outcomes, MessageOutcome{Event: event, Reason: reason, Place: place})
	return &s.Outcomes[len(s.Outcomes)-1]
}

// appended is outcome for the copy that q has just received.
func (r *stepRecorder) appended(event MessageEvent, reason string, q *queue, id [2]uint64) {
	if o := r.outcome(event, reason, q); o != nil {
		o.Sequence, o.ID = q.messages.Last(), id
	}
}

func (r *stepRecorder) delayed(q *queue, id [2]uint64, ms int64, deliverAt string) {
	switch {
	case !r.routing:
	case deliverAt != "":
		r.appended(MessageDelayed, fmt.Sprintf("the time in header '%s' is %d ms ahead", deliverAt, ms), q, id)
	case q.scheduleKey != nil && q.scheduleKey.admitted:
		r.appended(MessageDelayed, fmt.Sprintf("it is due in %d ms", max(ms, 0)), q, id)
	case q.target != nil && q.scheduleKey == nil || r.steps[r.at].Event == MessageReleased:
		r.appended(MessageDelayed, "a destination is full", q, id)
	default:
		r.appended(MessageDelayed, fmt.Sprintf("x-delay is %d ms", ms), q, id)
	}
}

// end completes the current message. The result explains one without an outcome.
func (r *stepRecorder) end(result Result) {
	switch {
	case !r.routing || len(r.steps[r.at].Outcomes) > 0:
	case result.Duplicate:
		r.outcome(MessageDuplicate, "it repeats an earlier publish", nil)
	case result.Code != OK:
		r.outcome(MessageRefused, result.Message, nil)
	default:
		r.outcome(MessageUnroutable, r.unrouted, nil)
	}
	r.routing = false
}

// unattempted records the publishes of a command that ended before any was routed.
func (r *stepRecorder) unattempted(c Command, result Result, vhosts map[uint64]*vhost, uploads *upload.Table) {
	switch c := c.(type) {
	case *Publish:
		r.beginPublish(vhosts[c.Vhost], c, uploads)
		if c == r.refused {
			r.outcome(MessageRefused, result.Message, r.full)
		}
		r.end(result)
	case *PublishMQTT:
		r.unattempted(&c.Message, result, vhosts, uploads)
	case *PublishOrDefer:
		r.unattempted(&c.Transaction, result, vhosts, uploads)
	case *Once:
		r.unattempted(c.Command, result, vhosts, uploads)
	case *Transaction:
		for _, o := range c.Operations {
			r.unattempted(o, result, vhosts, uploads)
		}
	}
}

// watches reports whether the events of q's stored messages are recorded.
func (r *stepRecorder) watches(q *queue) bool {
	return r.watch != nil && q.stream == nil && (r.watch.Selects != nil || r.watchesAll(q.vhost))
}

// removed records that n messages have left q: those in runs that are no longer there.
func (r *stepRecorder) removed(event MessageEvent, reason string, q *queue, runs []Run, n uint64) {
	if n == 0 || !r.watches(q) {
		return
	}
	s := r.add(event, reason, q.vhost, q)
	if s.Runs, s.Count = slices.Clone(runs), n; event == MessageAcknowledged || event == MessageRejected {
		return
	}
	for _, run := range runs {
		for at, ok := q.messages.Next(run.From); ok && at <= run.To; at, ok = q.messages.Next(at + 1) {
			s.Kept = appendSequence(s.Kept, at)
		}
	}
}

func appendSequence(runs []Run, sequence uint64) []Run {
	if last := len(runs) - 1; last >= 0 && runs[last].To+1 == sequence {
		runs[last].To++
		return runs
	}
	return append(runs, Run{From: sequence, To: sequence})
}

// emptying precedes a purge of q, which spares kept, or its deletion.
func (r *stepRecorder) emptying(q *queue, kept []Run, deleted bool) {
	if !r.watches(q) {
		return
	}
	n := q.messages.Len() - q.messages.CountLive(kept)
	if n == 0 && !deleted {
		return
	}
	s := r.add(MessageDeleted, "the queue was purged", q.vhost, q)
	first, _ := q.messages.Next(0)
	s.Runs, s.Kept = []Run{{From: first, To: q.messages.Last()}}, slices.Clone(kept)
	s.Count, s.PlaceDeleted = n, deleted
	if s.Place.Exchange {
		s.Reason = "the exchange was deleted"
	} else if deleted && (q.scheduleKey == nil || q.vhost.queues[q.target.name] != q.target) {
		s.Reason = "the queue was deleted"
	}
}

// one records an event of one stored message, as a part of the previous step if that is alike.
func (r *stepRecorder) one(event MessageEvent, reason string, q *queue, sequence uint64, dying bool) {
	if !r.watches(q) {
		return
	}
	var s *MessageStep
	if len(r.steps) > 0 {
		s = &r.steps[len(r.steps)-1]
	}
	if s == nil || s.Event != event || s.Reason != reason || s.Command != r.command || s.Place.Queue != q.number ||
		s.Runs[len(s.Runs)-1].To >= sequence {
		s = r.add(event, reason, q.vhost, q)
	}
	s.Runs, s.Count, s.Dying = appendSequence(s.Runs, sequence), s.Count+1, dying
}

// requeued records a requeue with a retry delay of wait ms.
func (r *stepRecorder) requeued(q *queue, sequence uint64, wait int64) {
	reason := ""
	if wait > 0 && r.watchesAll(q.vhost) {
		reason = fmt.Sprintf("retry in %d ms", wait)
	}
	r.one(MessageRequeued, reason, q, sequence, false)
}

var deathEvents = [...]MessageEvent{Rejected: MessageRejected, Expired: MessageExpired, MaxLength: MessageDropped,
	DeliveryLimit: MessageDropped}

// killing precedes the death of a message.
func (r *stepRecorder) killing(q *queue, sequence uint64, why Reason) {
	r.one(deathEvents[why], r.deathReason(q, why), q, sequence, q.deadLetters(why))
}

// deathReason names the setting that ends a message of q.
func (r *stepRecorder) deathReason(q *queue, why Reason) string {
	switch rules := &q.rules; {
	case !r.watchesAll(q.vhost):
	case why == Rejected && !rules.DeadLetter:
		return "the queue has no dead-letter exchange"
	case why == Expired && rules.TTL >= 0:
		return fmt.Sprintf("message-ttl is %d ms", rules.TTL)
	case why == DeliveryLimit && rules.TakesDefaultLimit:
		return "the default delivery limit is exceeded"
	case why == DeliveryLimit:
		return fmt.Sprintf("delivery-limit is %d", rules.DeliveryLimit)
	case why != MaxLength:
	case q.forQoS0:
		return "the backlog for QoS 0 is full"
	case rules.Bytes < 0:
		return fmt.Sprintf("max-length is %d", rules.Length)
	case rules.Length < 0:
		return fmt.Sprintf("max-length-bytes is %d", rules.Bytes)
	default:
		return fmt.Sprintf("max-length is %d, max-length-bytes is %d", rules.Length, rules.Bytes)
	}
	return ""
}
