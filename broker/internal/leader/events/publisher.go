package events

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	maxBufferBytes = 64 << 20 // estimated memory of waiting events
	maxAlarmBytes  = 1 << 20  // the same while an alarm blocks publishes
	budgetDivisor  = 16       // waiting events take at most this part of the memory budget
	eventBytes     = 512      // estimated memory of an event without its arguments
	publishStep    = 1024     // events in flight at once
)

// Flow reports resource alarms and the memory budget. *flow.Controller implements it.
type Flow interface {
	Blocked() bool
	State() (reason string, changed <-chan struct{})
	Alarms() []flow.Alarm
	SmallestBudget() (node string, bytes uint64)
}

// Env holds the dependencies of a Publisher.
type Env struct {
	Logger   *slog.Logger
	Flow     Flow
	Queue    *proposer.Queue // receives the Publisher's commands, and no others
	NodeID   string
	NodeName func(id string) string
	Dropped  *atomic.Uint64 // counts the events that were dropped
}

// event is an event that waits to be published.
type event struct {
	kind    fsm.EventKind
	at      time.Time
	bytes   int
	headers func() amqp091.Map // called once, on the goroutine of Run
}

// Publisher publishes events in the order in which they are reported. Safe for concurrent use.
type Publisher struct {
	env     Env
	wanted  atomic.Uint64 // an fsm.EventSet
	added   chan struct{} // capacity 1; signals that the buffer has grown
	dropLog ratelog.Limiter

	mu     sync.Mutex
	buffer []event // guarded by mu
	bytes  int     // total of event.bytes in buffer; guarded by mu
}

// New returns a Publisher that wants no events until Applied is called.
func New(env Env) *Publisher { return &Publisher{env: env, added: make(chan struct{}, 1)} }

// Wants reports whether a binding matches events of a kind. It is a single atomic load.
func (p *Publisher) Wants(kind fsm.EventKind) bool { return fsm.EventSet(p.wanted.Load()).Has(kind) }

// Applied reports the events of a log entry. It must be called for each entry, before its results
// are delivered. user returns the user behind a command, or "" for the broker itself.
func (p *Publisher) Applied(e fsm.Events, user func(command int) string) {
	p.wanted.Store(uint64(e.Wanted))
	for _, c := range e.Changes {
		p.addChange(c, user(c.Command))
	}
	p.drop(e.Omitted, "one log entry changed too many objects")
}

// add buffers an event, unless it is not wanted or the buffer is full. extra is the size in bytes
// of the variable data that headers retains.
func (p *Publisher) add(kind fsm.EventKind, extra int, headers func() amqp091.Map) {
	if !p.Wants(kind) {
		return
	}
	limit, reason := maxBufferBytes, "events occur faster than the log accepts them"
	if p.env.Flow.Blocked() {
		limit, reason = maxAlarmBytes, "a resource alarm blocks publishes"
	} else if _, budget := p.env.Flow.SmallestBudget(); budget > 0 {
		limit = int(min(maxBufferBytes, budget/budgetDivisor))
	}
	e := event{kind: kind, at: time.Now(), bytes: eventBytes + extra, headers: headers}
	p.mu.Lock()
	fits := p.bytes+e.bytes <= limit
	if fits {
		p.buffer, p.bytes = append(p.buffer, e), p.bytes+e.bytes
	}
	p.mu.Unlock()
	if !fits {
		p.drop(1, reason)
	}
	select {
	case p.added <- struct{}{}:
	default:
	}
}

func (p *Publisher) drop(n int, reason string) {
	if n > 0 {
		p.dropLog.Warn(p.env.Logger, "dropped events", "reason", reason, "total", p.env.Dropped.Add(uint64(n)))
	}
}

// take removes the oldest events from the buffer, at most publishStep.
func (p *Publisher) take() []event {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := min(len(p.buffer), publishStep)
	step := slices.Clone(p.buffer[:n])
	clear(p.buffer[:n])
	if p.buffer = p.buffer[n:]; len(p.buffer) == 0 {
		p.buffer = nil
	}
	for _, e := range step {
		p.bytes -= e.bytes
	}
	return step
}

// Run publishes events until ctx ends or the proposer closes. While an alarm blocks publishes, it
// publishes only the events about alarms, and the others wait in the buffer.
func (p *Publisher) Run(ctx context.Context) {
	var alarms []flow.Alarm
	for {
		reason, changed := p.env.Flow.State()
		before := alarms
		if alarms = nil; reason != "" {
			alarms = p.env.Flow.Alarms()
		}
		step := slices.Concat(p.alarmEvents(fsm.EventAlarmCleared, before, alarms),
			p.alarmEvents(fsm.EventAlarmSet, alarms, before))
		var added <-chan struct{}
		if reason == "" {
			step, added = append(step, p.take()...), p.added
		}
		if len(step) > 0 {
			if p.publish(ctx, step) != nil {
				return
			}
			continue
		}
		select {
		case <-added:
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// alarmEvents returns an event for each of the alarms that is not in except.
func (p *Publisher) alarmEvents(kind fsm.EventKind, alarms, except []flow.Alarm) (list []event) {
	for _, a := range alarms {
		if slices.Contains(except, a) {
			continue
		}
		headers := amqp091.Map{"node": p.env.NodeName(a.Node), "source": "memory"}
		if a.Resource == flow.Disk {
			headers["source"] = "disk"
		}
		list = append(list, event{kind: kind, at: time.Now(), headers: func() amqp091.Map { return headers }})
	}
	return list
}

// publish submits the events that are still wanted and waits until they are applied.
func (p *Publisher) publish(ctx context.Context, step []event) error {
	var subs []proposer.Submission
	for _, e := range step {
		if !p.Wants(e.kind) {
			continue
		}
		headers := e.headers()
		headers["timestamp_in_ms"] = e.at.UnixMilli()
		properties, err := amqp091.AppendProperties(nil,
			&amqp091.Properties{Headers: headers, DeliveryMode: amqp091.Persistent, Timestamp: e.at})
		if err != nil {
			p.drop(1, err.Error())
			continue
		}
		subs = append(subs, proposer.NewSubmission(fsm.PublishEvent{RoutingKey: e.kind.String(), Properties: properties}, nil))
	}
	if err := p.env.Queue.Submit(ctx, true, subs...); err != nil {
		return err
	}
	return p.env.Queue.Wait(ctx)
}
