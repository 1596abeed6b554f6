package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

const (
	maxTraceLine = 64 << 20               // bytes
	tracePause   = 250 * time.Millisecond // before each reconnection

	celeryEvents, celeryHeartbeat = "celeryev", "worker.heartbeat" // an exchange and a routing key
)

var errTraceLost = errors.New("the connection was lost")

type traceCommand struct {
	adminTarget
	Exchange *string `placeholder:"NAME" help:"Select messages that pass this exchange; amq.default is the default exchange."`
	Queue    string  `nonempty:"" placeholder:"NAME" help:"Select messages that pass through this queue."`
	filter
	MessageID     string        `name:"message-id" nonempty:"" placeholder:"ID" help:"Select messages with this message_id property."`
	CorrelationID string        `name:"correlation-id" nonempty:"" placeholder:"ID" help:"Select messages with this correlation_id property, such as a request and its reply."`
	TraceID       string        `name:"trace-id" nonempty:"" placeholder:"HEX" help:"Select messages whose traceparent or MT-Activity-Id header has this trace ID."`
	Body          uint32        `type:"size" placeholder:"BYTES" help:"Show each message's headers and this many bytes of its body, up to 4KiB."`
	Count         uint64        `placeholder:"N" help:"Stop after this many steps (default: no limit)."`
	Duration      time.Duration `default:"10m" help:"Stop after this time; 0 means no limit."`
	JSON          bool          `name:"json" help:"Print each step or gap as one line of JSON."`
}

// Run prints steps until a limit is reached or the command is interrupted, and then the messages that
// still wait.
func (c *traceCommand) Run(ctx context.Context, std Streams) error {
	if c.Duration < 0 {
		return usageErrorf("--duration %v: must not be negative", c.Duration)
	}
	if c.Key != nil && *c.Key == "" {
		return usageErrorf("--key: the value is empty; give a pattern or omit the flag")
	}
	c.tag = "monitoring"
	api, err := c.admin(ctx)
	if err == nil {
		run := &traceRun{traceCommand: c, std: std}
		err = run.follow(ctx, api)
		run.waiting.print(std.Err)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (c *traceCommand) query(remaining time.Duration) url.Values {
	query := url.Values{"header": c.Header, "body": {fmt.Sprint(c.Body)}}
	if c.Duration > 0 {
		query.Set("duration", max(remaining, time.Millisecond).String())
	}
	if c.Exchange != nil {
		query.Set("exchange", cmp.Or(*c.Exchange, "amq.default"))
	}
	for name, value := range map[string]string{"queue": c.Queue, "key": c.filter.filter().Key,
		"message_id": c.MessageID, "correlation_id": c.CorrelationID, "trace_id": c.TraceID} {
		if value != "" {
			query.Set(name, value)
		}
	}
	return query
}

// omits reports whether a record is a step of a Celery worker's heartbeat in the text of a whole
// vhost's trace. Each worker sends one every 2 s, and each other worker receives it.
func (c *traceCommand) omits(r *traceRecord) bool {
	return r.Exchange == celeryEvents && r.RoutingKey == celeryHeartbeat && r.Event != "gap" && !c.JSON &&
		c.Exchange == nil && c.Key == nil && len(c.Header) == 0 && c.Queue+c.MessageID+c.CorrelationID+c.TraceID == ""
}

// traceRun is the state of a trace across its connections.
type traceRun struct {
	*traceCommand
	std      Streams
	steps    uint64
	waiting  waitingMessages
	last     time.Time // of the last line
	deadline time.Time // zero until the first response, and without --duration
	stopped  bool      // the leader has sent all steps up to the deadline
	started  bool      // the first connection became active
	afterGap bool      // the last line was a gap for all messages
	outage   error     // why the trace is disconnected, or nil
	omitting bool      // the user has been told that Celery's heartbeats are omitted
}

// follow prints the trace, and reconnects whenever it is lost. The leader ends it after --duration,
// because only its last line shows that no step is missing.
func (r *traceRun) follow(ctx context.Context, api *adminapi.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := api.Trace(ctx, r.Vhost, r.query(r.Duration))
	if r.Duration > 0 {
		r.deadline = time.Now().Add(r.Duration)
	}
	for err == nil {
		lost := r.read(stream)
		if !errors.Is(lost, errTraceLost) || !r.started || ctx.Err() != nil {
			return lost
		}
		if err = r.reportOutage(lost); err == nil {
			stream, err = r.reconnect(ctx, cancel, api)
		}
	}
	return err
}

// reportOutage prints a gap that begins at the last line, unless that line was a gap.
func (r *traceRun) reportOutage(cause error) error {
	if r.outage = cause; r.afterGap {
		return nil
	}
	line, _ := json.Marshal(map[string]string{"time": r.last.Format(time.RFC3339Nano),
		"event": "gap", "reason": cause.Error()}) // encoding strings cannot fail
	return r.print(line)
}

// reconnect returns a new stream, or calls cancel and fails at the deadline. It waits out status 429,
// because the leader may still count the trace that was lost.
func (r *traceRun) reconnect(ctx context.Context, cancel func(), api *adminapi.Client) (io.ReadCloser, error) {
	if r.Duration > 0 {
		defer time.AfterFunc(time.Until(r.deadline), cancel).Stop()
	}
	for poll.Sleep(ctx, tracePause) {
		switch stream, err := api.Trace(ctx, r.Vhost, r.query(time.Until(r.deadline))); {
		case err == nil:
			return stream, nil
		case ctx.Err() != nil:
		case adminapi.Temporary(err) || adminapi.Status(err) == http.StatusTooManyRequests:
			if adminapi.Status(err) != adminapi.Status(r.outage) || errors.Is(r.outage, errTraceLost) {
				warn(r.std.Err, "still reconnecting: "+err.Error())
			}
			r.outage = err
		default:
			return nil, err
		}
	}
	return nil, fmt.Errorf("the trace ended after %v while disconnected: %w", r.Duration, r.outage)
}

// read prints a stream and closes it. It returns nil once --count or --duration is reached.
func (r *traceRun) read(stream io.ReadCloser) error {
	defer stream.Close()
	lines := bufio.NewScanner(stream)
	lines.Buffer(make([]byte, 64<<10), maxTraceLine)
	lines.Split(func(data []byte, _ bool) (int, []byte, error) {
		return bufio.ScanLines(data, false) // drops a last line that was cut off
	})
	for lines.Scan() {
		if err := r.print(lines.Bytes()); err != nil || r.stopped || r.Count > 0 && r.steps == r.Count {
			return err
		}
	}
	if err := lines.Err(); err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: %v", errTraceLost, err)
	}
	return errTraceLost
}

// print handles one line of the stream.
func (r *traceRun) print(line []byte) (err error) {
	var record traceRecord
	if err := json.Unmarshal(line, &record); err != nil || record.Event == "" {
		return fmt.Errorf("the response is not a trace: %.80q", bytes.TrimSpace(line))
	}
	r.last, r.afterGap = record.Time, record.interruptsAll()
	if r.omits(&record) {
		if !r.omitting {
			_ = printLine(r.std.Err, "warren: omitting Celery's heartbeats; --exchange %s shows them", celeryEvents)
		}
		r.omitting = true
		return nil
	}
	r.waiting.add(record)
	switch record.Event {
	case "heartbeat":
		return nil
	case "start":
		if r.started {
			_ = printLine(r.std.Err, "warren: the trace resumed at %s", record.clock())
		} else {
			_ = printLine(r.std.Err, "warren: tracing messages in vhost %s; press Ctrl-C to stop", r.Vhost)
		}
		r.started, r.outage = true, nil
		return nil
	case "stop":
		_ = printLine(r.std.Err, "warren: the trace ended after %v (see --duration)", r.Duration)
		r.stopped = true
		return nil
	case "gap":
	default:
		r.steps++
	}
	if r.JSON {
		_, err = r.std.Out.Write(append(printable.JSON(line), '\n'))
	} else {
		err = printLine(r.std.Out, "%s", record.text(r.Body > 0))
	}
	if err != nil {
		return fmt.Errorf("standard output: %w", err)
	}
	return nil
}
