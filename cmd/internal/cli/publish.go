package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/client"
)

const (
	publishWindow = 4_096 // maximum number of unconfirmed messages
	delayHeader   = "x-delay"
	maxDelay      = 10 * 365 * 24 * time.Hour // the broker ignores longer delays
)

type publish struct {
	target
	Exchange    string            `arg:"" help:"Exchange to publish to. An empty name selects the default exchange, which routes by queue name."`
	RoutingKey  string            `arg:"" optional:"" help:"Routing key."`
	Body        *string           `xor:"source" binary:"" help:"Message body. Without --body or --file, each line of standard input (up to 16 MiB) is a message."`
	File        string            `xor:"source" type:"existingfile" placeholder:"FILE" help:"Read the body from this file, or - for standard input. The limit is 512 MiB (128 MiB for AMQP clients), or a quarter of the memory budget of the nodes if that is less."`
	Count       int               `default:"1" help:"Number of times to publish --body or --file."`
	Property    map[string]string `mapsep:"none" placeholder:"KEY=VALUE" help:"Message property (repeatable): content-type, content-encoding, priority, correlation-id, reply-to, expiration, message-id, timestamp, type, user-id or app-id."`
	Header      map[string]string `mapsep:"none" placeholder:"KEY=VALUE" help:"Message header (repeatable). Unquoted true, false and integers without a leading 0 or + are typed. x-delay takes milliseconds or a duration such as 5s."`
	FilterValue *string           `placeholder:"VALUE" help:"Value by which the consumers of a stream can filter the messages."`
	Transient   bool              `help:"Publish transient messages, which a classic queue deletes when a single-node broker or the whole cluster restarts. By default, messages are persistent."`

	AllowUnroutable bool `xor:"routing" help:"Succeed even if a message reaches no queue and is dropped, or a cancellation finds no message."`
	Mandatory       bool `xor:"routing" help:"Fail if a message reaches no queue. This is the default."`
}

// Run publishes the messages and fails unless all of them are routed and confirmed.
func (p *publish) Run(ctx context.Context, std Streams) error {
	m, err := p.message()
	if err != nil {
		return err
	}
	bodies, err := p.bodies(std.In)
	if err != nil {
		return err
	}
	p.warnOfIgnoredFlags(std.Err, m)
	var sum confirms
	err = p.withConnection(ctx, func(conn *client.Connection) error {
		err := p.sendAll(ctx, conn, m, bodies, &sum)
		if errors.Is(err, client.ErrReturned) {
			return fmt.Errorf("%w; %s", err, p.routingHint(ctx, conn))
		}
		return err
	}, client.WithPublishWindow(publishWindow, client.DefaultWindowBytes))
	if err != nil {
		if sum.confirmed > 0 {
			err = fmt.Errorf("%w (%d messages were confirmed before the error)", err, sum.confirmed)
		}
		return err
	}
	note := ""
	if p.cancels() && sum.unrouted > 0 {
		note = fmt.Sprintf(" (%d cancelled nothing)", sum.unrouted)
	} else if sum.unrouted > 0 {
		note = fmt.Sprintf(" (%d not routed to any queue)", sum.unrouted)
	}
	_, err = fmt.Fprintf(std.Out, "confirmed %d%s\n", sum.confirmed, note)
	return err
}

var errNothingCancelled = errors.New("no delayed message has this exchange, routing key and ID; --allow-unroutable accepts that")

func (p *publish) cancels() bool {
	_, found := p.Header[client.DelayCancelHeader]
	return found
}

// sendAll publishes m with each of the bodies, and waits for the confirms.
func (p *publish) sendAll(ctx context.Context, conn *client.Connection, m client.Message,
	bodies iter.Seq2[[]byte, error], sum *confirms) error {
	opening, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	ch, err := conn.Channel(opening)
	if err != nil {
		return p.explain(err)
	}
	for body, err := range bodies {
		if err != nil {
			// Wait for outstanding confirms, so that the reported count is complete.
			return errors.Join(err, sum.wait(ctx, p, 0))
		}
		m.Body = body
		if err := p.send(ctx, ch, m, sum); err != nil {
			return p.explain(err)
		}
	}
	return sum.wait(ctx, p, 0)
}

// routingHint returns the remedy for an unroutable message.
func (p *publish) routingHint(ctx context.Context, conn *client.Connection) string {
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	if routesByHeaders(ctx, conn, p.Exchange) {
		return ignoresKeys
	}
	return "check the key, or pass --allow-unroutable"
}

func (p *publish) send(ctx context.Context, ch *client.Channel, m client.Message, sum *confirms) error {
	sending, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	f, err := ch.PublishAsync(sending, p.Exchange, p.RoutingKey, m)
	if err != nil {
		return err
	}
	sum.waiting = append(sum.waiting, f)
	return sum.wait(ctx, p, publishWindow)
}

// warnOfIgnoredFlags names the flags that will have no effect on m.
func (p *publish) warnOfIgnoredFlags(w io.Writer, m client.Message) {
	if p.Count > 1 && p.Body == nil && p.File == "" {
		warn(w, "--count requires --body or --file; each line of standard input is published once")
	}
	for name, value := range m.Headers {
		if !strings.EqualFold(strings.ReplaceAll(name, "_", "-"), delayHeader) {
			continue
		}
		ms, err := strconv.ParseInt(fmt.Sprint(value), 10, 64)
		if name != delayHeader || err != nil || ms < 0 || ms > maxDelay.Milliseconds() {
			warn(w, fmt.Sprintf("--header %s=%s does not delay the message: write x-delay=5000 (milliseconds) or x-delay=5s, up to ten years",
				name, p.Header[name]))
		}
	}
}

// confirms tracks the publishes in flight, oldest first, and counts the completed ones.
type confirms struct {
	waiting             []*client.Confirm
	confirmed, unrouted int
}

// hasResult reports whether the oldest publish has been confirmed or has failed.
func (c *confirms) hasResult() bool {
	if len(c.waiting) == 0 {
		return false
	}
	select {
	case <-c.waiting[0].Done():
		return true
	default:
		return false
	}
}

// wait blocks until at most limit publishes are in flight. It also takes the results that have
// arrived, so that a failure ends the command before it has read much more of a slow input.
func (c *confirms) wait(ctx context.Context, p *publish, limit int) error {
	for len(c.waiting) > limit || c.hasResult() {
		waiting, cancel := context.WithTimeout(ctx, p.Timeout)
		got, err := c.waiting[0].Wait(waiting)
		cancel()
		if p.cancels() && errors.Is(err, client.ErrReturned) {
			return errNothingCancelled
		}
		if err != nil {
			return p.explain(err)
		}
		c.waiting = c.waiting[1:]
		c.confirmed++
		if got.Routed == 0 {
			c.unrouted++
		}
	}
	return nil
}

func (p *publish) message() (client.Message, error) {
	m := client.Message{Transient: p.Transient, Mandatory: !p.AllowUnroutable, AllowUnroutable: p.AllowUnroutable}
	if p.Count < 1 {
		return m, usageErrorf("--count %d: must be at least 1", p.Count)
	}
	if len(p.Header) > 0 || p.FilterValue != nil {
		m.Headers = map[string]any{}
	}
	for k, v := range p.Header {
		m.Headers[k] = inferType(v)
	}
	switch value, given := p.Header[client.FilterValueHeader]; {
	case given && p.FilterValue != nil:
		return m, usageErrorf("--filter-value and --header %s cannot be used together", client.FilterValueHeader)
	case given: // filters match only strings
		m.Headers[client.FilterValueHeader] = unquoted(value)
	case p.FilterValue != nil:
		m.Headers[client.FilterValueHeader] = *p.FilterValue
	}
	if ms, ok := parseMilliseconds(p.Header[delayHeader]); ok {
		m.Headers[delayHeader] = ms
	}
	texts := map[string]*string{"content-type": &m.ContentType, "content-encoding": &m.ContentEncoding, "correlation-id": &m.CorrelationID,
		"reply-to": &m.ReplyTo, "expiration": &m.Expiration, "message-id": &m.MessageID, "type": &m.Type, "user-id": &m.UserID, "app-id": &m.AppID}
	for k, v := range p.Property {
		switch text := texts[k]; {
		case text != nil:
			*text = v
		case k == "priority":
			n, err := strconv.ParseUint(v, 10, 8)
			if err != nil {
				return m, usageErrorf("--property priority=%s: must be a number from 0 to 255", v)
			}
			m.Priority = uint8(n)
		case k == "timestamp":
			t, err := time.Parse(time.RFC3339, v)
			if seconds, parseErr := strconv.ParseInt(v, 10, 64); parseErr == nil {
				t, err = time.Unix(seconds, 0), nil
			}
			if err != nil {
				return m, usageErrorf("--property timestamp=%s: must be Unix seconds or a time such as 2006-01-02T15:04:05Z", v)
			}
			m.Timestamp = t
		default:
			names := []string{"priority", "timestamp"}
			for name := range texts {
				names = append(names, name)
			}
			slices.Sort(names)
			return m, usageErrorf("--property %s=%s: unknown property; choose from %s, or use --header", k, v, strings.Join(names, ", "))
		}
	}
	if ms, ok := parseMilliseconds(m.Expiration); ok {
		m.Expiration = strconv.FormatInt(ms, 10)
	}
	return m, nil
}
