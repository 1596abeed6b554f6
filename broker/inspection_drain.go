package broker

import (
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/drain"
	"github.com/warrenmq/warren/broker/internal/leader/keyindex"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// maxOtherDeliveries is how many deliveries to a channel's other consumers are skipped in search of
// those of one consumer.
const maxOtherDeliveries = 1024

// Drain explains why a queue's messages are not leaving it. s is the queue's QueueStatistics. The
// cost depends on the consumers, their prefetch counts and a stream's cursors, but not on the ready
// messages.
func (i *Inspection) Drain(q *QueueRow, s *QueueStatistics) drain.Report {
	offline := q.Consumers == 0 && strings.HasPrefix(q.Name, topic.QueuePrefix)
	l := i.leadership
	if q.Messages == 0 && s.Usage.Dying.Messages == 0 && q.Scheduled == 0 && !q.Stream() {
		if offline {
			return drain.Report{State: drain.Offline}
		}
		return drain.Report{State: drain.Empty, Keys: func() *keyindex.Summary { return l.fairKeys(q) }}
	}
	f := drain.Facts{Traffic: s.Traffic, DeadLetters: l.sweeper.Retained(q.Number), Now: time.Now(),
		DeadLetterAt: i.localTime(s.Usage.DeadLetterAt), HadConsumer: q.HadConsumer, Offline: offline,
		Paused: q.Paused, Scheduled: q.Scheduled}
	f.DeadLetters.Messages = min(f.DeadLetters.Messages, s.Usage.Dying.Messages)
	if d := l.existingDispatcher(q.Number); d != nil {
		f.Obstacles = d.Obstacles()
		f.NextRetry = i.localTime(f.Obstacles.NextDue)
		f.Consumers = i.describeConsumers(f.Obstacles.Eligible)
		f.GroupHolders = i.describeConsumers(f.Obstacles.GroupHolders)
	}
	if q.Stream() {
		return drain.DiagnoseStream(&f, i.describeCursors(q.Number))
	}
	r := drain.Diagnose(&f)
	r.Keys = func() *keyindex.Summary { return l.fairKeys(q) }
	r.Forecast = q.forecast(s.Traffic, s.OldestReadyAge)
	return r
}

func (q *QueueRow) forecast(r *traffic.Report, age time.Duration) drain.Forecast {
	if q.Paused {
		return drain.Forecast{}
	}
	return drain.Predict(r, age, q.Consumers)
}

// Forecast returns the age of the oldest ready message in a queue that ListQueues has returned, and
// either the time until the queue is empty, which is 0 if unknown, or that it is falling behind.
func (s *Session) Forecast(q *QueueRow) (age, emptyIn time.Duration, fallingBehind bool) {
	if q.Messages <= q.Held {
		return 0, 0, false
	}
	age = s.leadership.queues.MeasureAge(q.Number)
	if age == 0 {
		return 0, 0, false
	}
	f := q.forecast(s.leadership.queueTraffic(q, time.Time{}), age)
	return age, f.EmptyIn, f.FallingBehind
}

// fairKeys returns nil unless the queue ignores its fair-key, or has one and messages.
func (l *leadership) fairKeys(q *QueueRow) *keyindex.Summary {
	switch rules := l.machine.DeliveryRules(q.Number); {
	case rules.IgnoredKey != "":
		return &keyindex.Summary{Ignored: true}
	case rules.FairKey == "" || q.Messages == 0:
		return nil
	}
	if d := l.dispatcher(q.Number); d != nil {
		return d.Keys()
	}
	return nil
}

func (i *Inspection) describeCursors(stream uint64) (described []drain.Cursor) {
	for _, c := range i.machine.Cursors(stream) {
		described = append(described, drain.Cursor{Name: c.Name, Lag: c.Lag, Missed: c.Missed,
			Age: i.leadership.queues.SinceArrival(c.Oldest)})
	}
	return described
}

func (i *Inspection) describeConsumers(list []*dispatch.Consumer) []drain.Consumer {
	described, now := make([]drain.Consumer, len(list)), i.leadership.age()
	for n, dc := range list {
		c := consumerOf(dc)
		described[n] = c.describe(now)
		if client := &c.channel.session.Client; c.channel.session.showsConsumersTo(i.viewer) {
			described[n].Name = consumerName(c.tag, client)
		}
	}
	return described
}

func consumerName(tag string, c *Client) drain.Name {
	name := drain.Name{Tag: tag, Connection: c.Label(), Provided: c.Name[:min(len(c.Name), fsm.MaxNameBytes)]}
	provided, _ := amqp091.Table(c.Properties).Lookup("connection_name")
	if text, ok := provided.Text(); ok {
		name.Provided = string(text[:min(len(text), fsm.MaxNameBytes)])
	}
	if !c.protocol().ShowsConsumers() { // other users see a shovel's consumer, but not its login
		name.User = c.User
	}
	return name
}

// describe returns the consumer's state, without its name. now is the age of the leadership.
func (c *consumer) describe(now time.Duration) drain.Consumer {
	ch := c.channel
	ch.mu.Lock()
	defer ch.mu.Unlock()
	d := drain.Consumer{Block: c.Block(), Unacked: uint64(c.Unacked())}
	var old uint64 // the consumer's deliveries from before the window
	others := 0
	for e := range ch.unacked.All { // oldest first
		if old == d.Unacked || others == maxOtherDeliveries {
			break
		}
		if e.Consumer != &c.Consumer {
			others++
			continue
		}
		age := now - e.Since
		if d.Oldest = max(d.Oldest, age); age < drain.Window || d.Block != dispatch.PrefetchFull {
			break
		}
		old++
	}
	// If old deliveries use all the credit, nothing was settled since the last of them.
	d.Stuck = d.Block == dispatch.PrefetchFull && old == d.Unacked
	return d
}
