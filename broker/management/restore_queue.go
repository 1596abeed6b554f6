package management

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/logstream"
)

// restoreBatchBytes is the size at which a batch of restored messages is enqueued.
const restoreBatchBytes = 512 << 10

// restoreQueue creates a queue with the messages in the request body.
func (c *call) restoreQueue() error {
	defer c.endWithUser()()
	return c.receive(func(upload io.Reader) error {
		if err := (options{}).checkQuery(c.r.URL.RawQuery); err != nil {
			return err
		}
		fairshare.Connection(c.ctx).Protect()
		r := queueRestore{name: c.args[1], from: bufio.NewReaderSize(upload, 64<<10)}
		err := c.Broker.RestoreQueue(c.ctx, c.inspection, c.client(), c.args[0], r.name,
			func(s *broker.Session) error { return r.run(c.ctx, s) })
		if err != nil {
			return restoreError(err)
		}
		return c.ok(restoredQueue{r.header.Messages})
	})
}

type restoredQueue struct {
	Messages uint64 `json:"messages"`
}

// queueRestore enqueues a stream of messages without routing them, which would apply CC headers and
// delays again.
type queueRestore struct {
	name   string
	from   io.Reader
	header logstream.Header
}

func conflict(format string, args ...any) error {
	return &httpError{http.StatusConflict, errorBody{"conflict", fmt.Sprintf(format, args...)}}
}

func (r *queueRestore) run(ctx context.Context, s *broker.Session) (err error) {
	if r.header, err = logstream.ReadHeader(r.from); err != nil {
		return badRequest("the body is not a stream of messages: %v", err)
	}
	if r.name == "" || amqp091.Table(r.header.Arguments).Check() != nil {
		return badRequest("the queue needs a name and valid arguments")
	}
	state, err := s.State(ctx)
	if err != nil {
		return err
	}
	if _, exists := state.Queue(s.Vhost.Number, r.name); exists {
		return conflict("queue '%s' exists; messages are restored only into a new queue", r.name)
	}
	if _, err := s.DeclareQueue(ctx, broker.Queue{Name: r.name, Durable: true, Arguments: r.header.Arguments}); err != nil {
		return err
	}
	created, _ := state.Queue(s.Vhost.Number, r.name)
	if err = r.checkKeepsMessages(state, created); err != nil {
		_, _ = s.DeleteQueue(ctx, r.name, false, true) // at worst, an empty queue remains
		return err
	}
	if err := r.fill(ctx, s); err != nil {
		return err
	}
	final, exists := state.QueueByNumber(created.Number)
	if !exists {
		return conflict("queue '%s' was deleted during the restore", r.name)
	}
	return r.checkKeepsMessages(state, final)
}

// checkKeepsMessages refuses a queue that would drop restored messages.
func (r *queueRestore) checkKeepsMessages(state *fsm.Machine, q fsm.QueueInfo) error {
	if _, isStream := state.Stream(q.Number); isStream {
		return conflict("queue '%s' would be a stream", r.name)
	}
	for key, value := range amqp091.Table(q.Definition).All() {
		limit, _ := value.Int()
		switch key := string(key); {
		case key == "message-ttl", key == "expires",
			key == "max-length" && uint64(limit) < r.header.Messages,
			key == "max-length-bytes" && uint64(limit) < r.header.Bytes:
			return conflict("a policy gives queue '%s' %s, which would drop restored messages: "+
				"choose a name that it does not match, or override it for this name with a policy of higher priority", r.name, key)
		}
	}
	return nil
}

func (r *queueRestore) fill(ctx context.Context, s *broker.Session) error {
	var batch restoreBatch
	for n := uint64(1); n <= r.header.Messages; n++ {
		p, due, err := r.next()
		if err != nil {
			return badRequest("message %d of %d: %v", n, r.header.Messages, err)
		}
		if batch.bytes >= restoreBatchBytes || len(batch.messages) == fsm.MaxEnqueued || due.IsZero() != (batch.due == nil) {
			if err := batch.flush(ctx, s, r.name); err != nil {
				return err
			}
		}
		batch.bytes += len(p.Body) + len(p.Properties)
		if err := s.Upload(ctx, &p); err != nil {
			return err
		}
		batch.messages = append(batch.messages, p)
		if !due.IsZero() {
			batch.due = append(batch.due, due.UnixMilli())
		}
	}
	if err := batch.flush(ctx, s, r.name); err != nil {
		return err
	}
	if _, err := logstream.Read(r.from); err != io.EOF {
		return badRequest("the body does not end after %d messages", r.header.Messages)
	}
	return nil
}

// restoreBatch holds ordinary messages or scheduled ones.
type restoreBatch struct {
	messages []broker.Publication
	due      []int64 // nil for ordinary messages
	bytes    int
}

func (b *restoreBatch) flush(ctx context.Context, s *broker.Session, queue string) (err error) {
	if b.due != nil {
		_, err = s.EnqueueScheduled(ctx, queue, b.messages, b.due)
	} else if b.messages != nil {
		_, err = s.Enqueue(ctx, queue, b.messages)
	}
	*b = restoreBatch{}
	return err
}

// next reads a message and removes its expiration. due is zero unless it is scheduled.
func (r *queueRestore) next() (p broker.Publication, due time.Time, err error) {
	record, err := logstream.Read(r.from)
	if err != nil {
		return p, due, err
	}
	var m logstream.Scheduled
	if record.Kind == logstream.KindScheduled {
		m, err = record.Scheduled()
	} else {
		m.Message, err = record.Message()
	}
	if err != nil {
		return p, due, err
	}
	stored := fsm.Message{RoutingKey: string(m.RoutingKey), Properties: m.Properties, Body: m.Body}
	convert.Expand(&stored, r.name)
	properties := amqp091.PropertyBytes(stored.Properties)
	if len(properties) > 0 {
		if err := properties.Check(); err != nil {
			return p, due, err
		}
	}
	if properties.Has(amqp091.PropertyExpiration) {
		properties = properties.AppendWith(nil, amqp091.PropertyExpiration, nil)
	}
	return broker.Publication{Exchange: string(m.Exchange), RoutingKey: stored.RoutingKey,
		Properties: properties, Body: stored.Body}, m.Due, nil
}
