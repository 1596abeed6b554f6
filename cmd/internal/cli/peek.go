package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/cli/printable"
)

// filter holds the flags that select messages in a queue.
type filter struct {
	Header []string `sep:"none" placeholder:"KEY=VALUE" help:"Select messages with this header (repeatable). KEY alone matches any value."`
	Key    *string  `placeholder:"PATTERN" help:"Select messages by routing key; * matches one word and # any number of words."`
}

func (f *filter) filter() client.Filter {
	var out client.Filter
	if f.Key != nil {
		out.Key = *f.Key
	}
	for _, h := range f.Header {
		name, value, given := strings.Cut(h, "=")
		out.Headers = append(out.Headers, client.HeaderFilter{Name: name, Value: value, Exists: !given})
	}
	return out
}

// previewRunes is the maximum number of characters of a body shown in a table.
const previewRunes = 40

type peek struct {
	adminTarget
	filter
	delayedFlag
	scheduledFlag
	Queue    string `arg:"" optional:"" help:"Queue name. Required unless --delayed is given."`
	Offset   uint64 `placeholder:"N" help:"Number of messages to skip."`
	Limit    uint64 `default:"20" help:"Maximum number of messages to show; 0 shows all."`
	Truncate uint32 `type:"size" default:"65536" help:"Maximum bytes of each body to show with --json."`
	JSON     bool   `name:"json" help:"Print each message and its metadata as one line of JSON."`
}

// Run prints messages without consuming them.
func (p *peek) Run(ctx context.Context, command *kong.Context, std Streams) error {
	if hasFlag(command, "truncate") && !p.JSON {
		warn(std.Err, "--truncate has no effect without --json")
	}
	if p.Delayed != nil || p.Scheduled {
		return p.peekDelayed(ctx, std)
	}
	if p.Queue == "" {
		return usageErrorf("peek requires a queue name or --delayed")
	}
	return p.withConnection(ctx, func(conn *client.Connection) error {
		ctx, touch, stop := p.idleTimeout(ctx)
		defer stop()
		want := client.Peek{Offset: p.Offset, Limit: p.Limit, Truncate: max(p.Truncate, 1), Filter: p.filter.filter()}
		if !p.JSON {
			want.Truncate = 4 * previewRunes
			t := newPeekTable(std)
			if err := conn.Peek(ctx, p.Queue, want, func(m *client.Peeked) error { touch(); t.message(m); return nil }); err != nil {
				return p.explain(err)
			}
			return t.flush()
		}
		out := bufio.NewWriter(std.Out)
		err := p.explain(conn.Peek(ctx, p.Queue, want, func(m *client.Peeked) error {
			touch()
			b, err := json.Marshal(describePeeked(p.Queue, m))
			if err == nil {
				_, err = out.Write(append(printable.JSON(b), '\n'))
			}
			return err
		}))
		if failed := out.Flush(); err == nil {
			err = failed
		}
		return err
	})
}

// idleTimeout returns a context that expires when --timeout passes without a call to touch.
func (t *target) idleTimeout(ctx context.Context) (_ context.Context, touch, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(t.Timeout, func() { cancel(context.DeadlineExceeded) })
	return causeContext{ctx}, func() { timer.Reset(t.Timeout) }, func() { timer.Stop(); cancel(nil) }
}

// causeContext is a context whose Err method returns its cancellation cause.
type causeContext struct{ context.Context }

func (e causeContext) Err() error {
	if e.Context.Err() == nil {
		return nil
	}
	return context.Cause(e.Context)
}

type peekTable struct{ *table }

func newPeekTable(std Streams) peekTable {
	return peekTable{newTable(std.Out, "SEQUENCE", "STATE", "RETURNED", "DEATHS", "EXCHANGE", "KEY", "BYTES", "HOLDER", "BODY")}
}

func (t peekTable) message(m *client.Peeked) {
	holder := ""
	if h := m.Holder; h != nil {
		holder = fmt.Sprintf("%s/%d %s", h.Connection, h.Channel, h.ConsumerTag)
	}
	t.row(m.Sequence, m.State, m.Deliveries, m.Deaths, exchangeLabel(m.Exchange), m.RoutingKey, m.BodyBytes, strings.TrimSpace(holder), previewMessage(m))
}

func isPartial(m *client.Peeked) bool { return uint64(len(m.Body)) < m.BodyBytes }

// previewMessage is preview for a body that may consist of AMQP 1.0 sections.
func previewMessage(m *client.Peeked) string {
	switch v := viewBody(&m.Message, isPartial(m)); {
	case v == nil || v.Format == "base64":
		return preview(m.Body)
	case v.Truncated:
		return preview([]byte(v.Content + "…"))
	default:
		return preview([]byte(v.Content))
	}
}

// preview returns the start of a body, shortened to fit a table cell.
func preview(body []byte) string {
	if !utf8.Valid(body[:len(body)-partialRuneLen(body)]) {
		return "(binary)"
	}
	text := []rune(string(body[:len(body)-partialRuneLen(body)]))
	if len(text) > previewRunes {
		return string(text[:previewRunes-1]) + "…"
	}
	return string(text)
}

// partialRuneLen returns the length of an incomplete UTF-8 sequence at the end of b, or 0.
func partialRuneLen(b []byte) int {
	for n := 1; n < utf8.UTFMax && n <= len(b); n++ {
		if c := b[len(b)-n]; utf8.RuneStart(c) {
			if !utf8.FullRune(b[len(b)-n:]) {
				return n
			}
			return 0
		}
	}
	return 0
}

// peekedJSON is a message as printed by peek --json.
type peekedJSON struct {
	Sequence   uint64      `json:"sequence"`
	ID         string      `json:"id"`
	State      string      `json:"state"`
	Reason     string      `json:"reason,omitempty"` // why it was dead-lettered
	Holder     *holderJSON `json:"holder,omitempty"`
	Deliveries uint32      `json:"delivery_count"`
	Deaths     uint32      `json:"deaths"`
	Expires    string      `json:"expires,omitempty"`
	Level      uint8       `json:"priority_level,omitempty"`
	Bytes      uint64      `json:"body_bytes"`
	Cut        bool        `json:"properties_cut,omitempty"`
	messageJSON
	AMQP10Properties json.RawMessage `json:"amqp10_properties,omitempty"`
}

type holderJSON struct {
	Connection string `json:"connection"`
	Client     string `json:"client"`
	Peer       string `json:"peer"`
	Channel    uint32 `json:"channel"`
	Consumer   string `json:"consumer_tag"`
	Since      string `json:"since"`
}

func describePeeked(queue string, m *client.Peeked) peekedJSON {
	p := peekedJSON{Sequence: m.Sequence, ID: fmt.Sprintf("%d-%d", m.ID[0], m.ID[1]), State: m.State, Reason: m.Reason, Deliveries: m.Deliveries,
		Deaths: m.Deaths, Level: m.Level, Bytes: m.BodyBytes, Cut: m.Cut, AMQP10Properties: m.AMQP10Properties,
		messageJSON: describe(&client.Delivery{Message: m.Message, Queue: queue, Redelivered: m.Redelivered, Exchange: m.Exchange,
			RoutingKey: m.RoutingKey}, isPartial(m))}
	if !m.Expires.IsZero() {
		p.Expires = m.Expires.UTC().Format(time.RFC3339Nano)
	}
	if h := m.Holder; h != nil {
		p.Holder = &holderJSON{h.Connection, h.ClientName, h.Peer, h.Channel, h.ConsumerTag, h.Since.UTC().Format(time.RFC3339)}
	}
	return p
}
