package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/host/pipe"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// outputFlags selects the output format of consume and get.
type outputFlags struct {
	JSON bool `name:"json" help:"Print each message and its metadata as one line of JSON."`
}

// ackBatch is the maximum number of printed messages that wait to be acknowledged.
const ackBatch = 64

// messagePrinter prints deliveries. It acknowledges them only after flushing the output, so that a
// failed write loses no message. A pipe gets one message at a time, which is flushed once it has been
// read, so that a reader that exits loses none either.
type messagePrinter struct {
	outputFlags
	w        *bufio.Writer
	pipe     *os.File // the output, if flush waits for its reader
	terminal bool     // w is a terminal, so control characters in bodies are escaped
	exact    bool     // no line break follows a body
	ack      bool
	offsets  bool               // a message's offset precedes its body
	pending  []*client.Delivery // printed, but not flushed
	acks     ackBuffer          // flushed, but not acknowledged
	failure  error              // of a flush, which is not repeated
}

func newMessagePrinter(flags outputFlags, out io.Writer) *messagePrinter {
	return &messagePrinter{outputFlags: flags, w: newDurableWriter(out), pipe: pipe.Of(out), terminal: isTerminal(out)}
}

// print adds a message to the output. The caller flushes it when it is full.
func (p *messagePrinter) print(d *client.Delivery) error {
	if offset, ok := d.Offset(); ok && p.offsets && !p.JSON {
		fmt.Fprintf(p.w, "%d\t", offset)
	}
	if p.JSON {
		b, err := json.Marshal(describe(d, false))
		if err != nil {
			return fmt.Errorf("message %s: %w", d.MessageID, err)
		}
		p.w.Write(printable.JSON(b))
	} else if p.terminal {
		text := string(d.Body)
		if v := viewBody(&d.Message, false); v != nil && v.Format != "base64" && !v.Truncated {
			text = v.Content
		}
		p.w.WriteString(printable.Text(text, "\n\t"))
	} else {
		p.w.Write(d.Body)
	}
	p.pending = append(p.pending, d)
	if !p.exact {
		p.w.WriteByte('\n') // Flush returns the error of any write
	}
	return nil
}

func (p *messagePrinter) full() bool { return p.pipe != nil || len(p.pending) >= ackBatch }

func (p *messagePrinter) flush(ctx context.Context) error {
	if p.failure != nil || len(p.pending) == 0 {
		return p.failure
	}
	err := p.w.Flush()
	if err == nil && p.pipe != nil {
		err = pipe.AwaitReader(ctx, p.pipe)
	}
	if err != nil {
		p.failure = outputError(err)
		return p.failure
	}
	if p.ack {
		p.acks.add(p.pending)
	}
	clear(p.pending)
	p.pending = p.pending[:0]
	return nil
}

// ackLinger is how long an acknowledgement waits for others. Sending each one alone would halve the
// rate into a pipe.
const ackLinger = 10 * time.Millisecond

// ackBuffer acknowledges deliveries in batches. It must be flushed before their channel closes.
type ackBuffer struct {
	mu    sync.Mutex
	list  []*client.Delivery
	timer *time.Timer // nil while list is empty
}

func (a *ackBuffer) add(list []*client.Delivery) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.list = append(a.list, list...); len(a.list) >= ackBatch {
		a.flushLocked()
	} else if a.timer == nil {
		a.timer = time.AfterFunc(ackLinger, a.flush)
	}
}

func (a *ackBuffer) flush() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.flushLocked()
}

func (a *ackBuffer) flushLocked() {
	if a.timer != nil {
		a.timer.Stop()
	}
	for _, d := range a.list {
		_ = d.AckAsync() // if the connection is lost, the message is redelivered
	}
	clear(a.list)
	a.list, a.timer = a.list[:0], nil
}

// release returns the messages that a failed output has not taken, so that they use no attempt.
func (p *messagePrinter) release(ctx context.Context) {
	for _, d := range p.pending {
		_ = d.Release(ctx) // otherwise it is requeued with the channel
	}
}

// errPipeClosed means that the reader of the standard output has exited, as head does.
var errPipeClosed = errors.New("standard output: broken pipe")

func outputError(err error) error {
	if errors.Is(err, syscall.EPIPE) {
		return errPipeClosed
	}
	return fmt.Errorf("standard output: %w", err)
}

// messageJSON is a message as printed by --json. A body that is not valid UTF-8 is base64-encoded.
type messageJSON struct {
	Queue       string         `json:"queue"`
	Offset      *uint64        `json:"offset,omitempty"` // only from a stream
	Exchange    string         `json:"exchange"`
	RoutingKey  string         `json:"routing_key"`
	Redelivered bool           `json:"redelivered"`
	Persistent  bool           `json:"persistent"`
	Properties  map[string]any `json:"properties"`
	Headers     map[string]any `json:"headers,omitempty"`
	Body        *string        `json:"body,omitempty"`
	BodyBase64  []byte         `json:"body_base64,omitempty"`

	AMQP10Body *amqp10.BodyView `json:"amqp10_body,omitempty"`
}

// maxDecodedBytes limits the decoded form of an AMQP 1.0 body.
const maxDecodedBytes = 16 << 20

// viewBody decodes a body that consists of AMQP 1.0 sections, and returns nil for any other. partial
// says that m has only the beginning of its body.
func viewBody(m *client.Message, partial bool) *amqp10.BodyView {
	if m.Type != amqp10.EncodedType {
		return nil
	}
	return amqp10.ViewBody(m.Body, partial, maxDecodedBytes)
}

func describe(d *client.Delivery, partial bool) messageJSON {
	s := messageJSON{Queue: d.Queue, Exchange: d.Exchange, RoutingKey: d.RoutingKey, Redelivered: d.Redelivered, Persistent: !d.Transient,
		Properties: map[string]any{}, Headers: d.Headers, AMQP10Body: viewBody(&d.Message, partial)}
	for name, text := range map[string]string{"content_type": d.ContentType, "content_encoding": d.ContentEncoding,
		"correlation_id": d.CorrelationID, "reply_to": d.ReplyTo, "expiration": d.Expiration, "message_id": d.MessageID,
		"type": d.Type, "user_id": d.UserID, "app_id": d.AppID} {
		if text != "" {
			s.Properties[name] = text
		}
	}
	if offset, ok := d.Offset(); ok {
		s.Offset = &offset
	}
	if d.Priority != 0 {
		s.Properties["priority"] = d.Priority
	}
	if !d.Timestamp.IsZero() {
		s.Properties["timestamp"] = d.Timestamp.UTC().Format(time.RFC3339)
	}
	if utf8.Valid(d.Body) {
		text := string(d.Body)
		s.Body = &text
	} else {
		s.BodyBase64 = d.Body
	}
	return s
}
