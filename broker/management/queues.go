package management

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func queueType(q *broker.QueueRow) string {
	if v, ok := amqp091.Table(q.Arguments).Lookup("x-queue-type"); ok {
		if text, ok := v.Text(); ok {
			return string(text)
		}
	}
	return "classic"
}

func queueState(q *broker.QueueRow) string {
	if q.Paused {
		return "paused"
	}
	return "running"
}

// queueObject returns the fields of a queue that need no statistics.
func (c *call) queueObject(q *broker.QueueRow, node string, w *figureWriter) object {
	o := object{"name": q.Name, "vhost": q.Vhost, "node": node, "type": queueType(q), "state": queueState(q),
		"durable": q.Durable, "auto_delete": q.AutoDelete, "exclusive": q.Exclusive, "arguments": fromTable(q.Arguments),
		"policy": orNull(q.Policy), "operator_policy": orNull(q.OperatorPolicy), "effective_policy_definition": fromTable(q.Definition)}
	o["id"] = q.Number
	o["policies"] = policyNames(q)
	if c.Broker.FeatureLevel() >= fsm.LevelGuards {
		o["upto"] = q.Preview()
	}
	exclusive, active := c.inspection.SoleConsumers(q)
	o["exclusive_consumer_tag"], o["single_active_consumer_tag"] = orNull(exclusive), orNull(active)
	if !w.disabled || w.queueTotals {
		addLengths(o, q.Messages, q.Held)
	}
	o["messages_scheduled"] = q.Scheduled
	return o
}

func (c *call) queueList(vhosts []fsm.VhostInfo) error {
	w, err := c.figures()
	if err != nil {
		return err
	}
	node, nodes := c.nodeName(), sync.OnceValue(c.replicas)
	l := listResponse[broker.QueueRow]{
		parts:    perVhost(vhosts, c.inspection.ListQueues),
		sortedBy: "name",
		name:     func(q *broker.QueueRow) string { return q.Name },
		matches:  func(q *broker.QueueRow, match matcher) bool { return match(q.Name) },
		key:      c.queueSortKey,
		item:     func(q *broker.QueueRow) object { return c.queueObject(q, node, w) },
	}
	l.complete = func(q *broker.QueueRow, o object) error {
		c.addStream(o, q)
		c.addDiscards(o, q)
		if w.disabled {
			return nil
		}
		return c.addQueueStatistics(o, q, w, nodes(), nil)
	}
	return l.respond(c)
}

func (c *call) queues() error { return c.queueList(c.inspection.Vhosts()) }

func (c *call) vhostQueues() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	return c.queueList([]fsm.VhostInfo{v})
}

// lookupQueue returns the queue named in the request path.
func (c *call) lookupQueue() (fsm.VhostInfo, broker.QueueRow, error) {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return v, broker.QueueRow{}, err
	}
	q, ok := c.inspection.Queue(v, c.args[1])
	if !ok {
		return v, q, errNotFound
	}
	return v, q, nil
}

// queueToChange is lookupQueue with the condition if-id, which tells a queue from a later one of the
// same name.
func (c *call) queueToChange() (fsm.VhostInfo, broker.QueueRow, error) {
	if ids := c.r.URL.Query()["if-id"]; ids != nil {
		id, err := strconv.ParseUint(ids[0], 10, 64)
		if err != nil || len(ids) > 1 {
			return fsm.VhostInfo{}, broker.QueueRow{}, badRequest("if-id must be given once, with the id of a queue")
		}
		c.ctx = dispatch.WithTarget(c.ctx, id)
	}
	return c.lookupQueue()
}

func (c *call) queue() error {
	v, q, err := c.lookupQueue()
	if err != nil {
		return err
	}
	w, err := c.figures()
	if err != nil {
		return err
	}
	o := c.queueObject(&q, c.nodeName(), w)
	c.addStream(o, &q)
	c.addDiscards(o, &q)
	c.addUnusedPolicies(o, &q)
	if !w.disabled {
		mayPeek := func() bool { return !q.Exclusive && c.inspection.Viewer().Access(v).Allows(auth.Read, q.Name) }
		if err := c.addQueueStatistics(o, &q, w, c.replicas(), mayPeek); err != nil {
			return err
		}
	}
	o["incoming"], o["deliveries"] = []object{}, []object{} // filled only in RabbitMQ's detailed rates mode
	o["consumer_details"] = c.consumerObjects(c.inspection.ListQueueConsumers(&q))
	return c.one(o)
}

func (c *call) putQueue() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	b, err := c.declaration("durable", "auto_delete", "arguments")
	if err != nil {
		return err
	}
	q := broker.Queue{Name: c.args[1]}
	if q.Durable, err = b.flag("durable"); err != nil {
		return err
	}
	if q.AutoDelete, err = b.flag("auto_delete"); err != nil {
		return err
	}
	if q.Arguments, err = b.queueArguments(); err != nil {
		return err
	}
	if q.Name == "" {
		return badRequest("the queue name must not be empty")
	}
	_, existed := c.inspection.Queue(v, q.Name)
	return c.withSession(v.Name, func(s *broker.Session) error {
		if _, err := s.DeclareQueue(c.ctx, q); err != nil {
			if refusal, ok := errors.AsType[*broker.Error](err); ok && refusal.Code == fsm.PreconditionFailed {
				return &broker.Error{Code: refusal.Code, Message: jsontable.ExplainQuotes(refusal.Message, q.Arguments)}
			}
			return err
		}
		defaultType := cmp.Or(c.inspection.VhostSettings(v).DefaultQueueType, c.inspection.DefaultQueueType())
		c.warn(c.declared(v, q.Arguments).QueueWarnings(defaultType)...)
		return c.put(existed)
	})
}

func (c *call) deleteQueue() error {
	v, q, err := c.queueToChange()
	if err != nil {
		return err
	}
	query := c.r.URL.Query()
	only := broker.DeleteConditions{Unused: queryFlag(query, "if-unused"), Empty: queryFlag(query, "if-empty")}
	if only.Preview, err = c.preview(); err != nil {
		return err
	}
	return c.withSession(v.Name, func(s *broker.Session) error {
		if _, err := s.DeleteQueueIf(c.ctx, q.Name, only); err != nil {
			return err
		}
		return c.done(http.StatusNoContent)
	})
}

func (c *call) purge() error {
	v, q, err := c.queueToChange()
	if err != nil {
		return err
	}
	preview, err := c.preview()
	if err != nil {
		return err
	}
	return c.withSession(v.Name, func(s *broker.Session) error {
		removed, spared, err := s.PurgePreviewed(c.ctx, q.Name, preview)
		if err != nil {
			return err
		}
		if preview != "" {
			return c.ok(object{"removed": removed, "spared": spared})
		}
		return c.done(http.StatusNoContent)
	})
}

// preview returns the parameter upto, or "" if the request may remove messages of any age.
func (c *call) preview() (string, error) {
	switch values := c.r.URL.Query()["upto"]; {
	case values == nil:
		return "", nil
	case len(values) > 1 || values[0] == "":
		return "", badRequest("upto must be given once, with the field of that name in the queue's listing, such as 12.300")
	default:
		return values[0], nil
	}
}

// setPaused returns the handler that pauses a queue, or the one that resumes it.
func setPaused(paused bool) handler {
	return func(c *call) error {
		v, q, err := c.queueToChange()
		if err != nil {
			return err
		}
		return c.withSession(v.Name, func(s *broker.Session) error {
			if err := s.SetPaused(c.ctx, q.Name, paused); err != nil {
				return err
			}
			if bounds := q.Bounds(); paused && len(bounds) > 0 {
				c.warn("even while the queue is paused, " + strings.Join(bounds, ", and "))
			}
			return c.done(http.StatusNoContent)
		})
	}
}
