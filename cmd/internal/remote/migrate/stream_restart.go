package migrate

import (
	"context"
	"encoding/base64"
	"fmt"
	"math"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// A stream that is deleted and declared again restarts its offsets, so continuing its copy would skip
// messages. The source does not identify a stream, so the restart is recognized by a changed message.
const (
	fingerprintBytes = 4096 // of a body
	searchPage       = 100  // messages in one request to Warren
)

// fingerprint holds the parts of a message that a copy preserves, in the form that Warren's API gives.
type fingerprint struct {
	id, beginning string
	size          int
}

// sample describes the message at an offset of a source stream.
type sample struct {
	offset int64
	fingerprint
}

func sampleOf(d amqp.Delivery) (s sample, hasOffset bool) {
	s.offset, hasOffset = d.Headers[offsetHeader].(int64)
	s.id = string([]rune(d.MessageId)) // JSON replaces each invalid byte likewise
	s.beginning, s.size = string(d.Body[:min(len(d.Body), fingerprintBytes)]), len(d.Body)
	return s, hasOffset
}

// witness is a message of the source stream that is being copied.
type witness struct {
	sample
	changed bool // the source has had another message at the offset of an earlier witness
	dropped bool // see copyState.lastDropped
}

// offsetToCompare returns the offset that checkRestart needs from the source, or -1.
func (s *streams) offsetToCompare(id queueID, copied int64) int64 {
	if w, known := s.witnesses[id]; known && copied > 0 {
		return w.offset
	}
	return copied - 1
}

// checkRestart returns why the copy of a measured stream must not continue, or "". The first check
// compares the last copied message on both sides. Later checks read the source's last message of the
// previous check again.
func (s *streams) checkRestart(ctx context.Context, id queueID, c *copyState) (refusal string, err error) {
	w, known := s.witnesses[id]
	switch {
	case c.copied == 0:
		w = witness{}
		delete(s.witnesses, id)
	case c.end == 0:
	case c.end < c.copied || c.end <= c.compare: // not remembered, because a replica may only lag
		return s.restarted(c), nil
	case c.compare < c.first: // the source has removed the messages that the copy would skip
	case known:
		w.changed = w.changed || c.compared != w.sample
	default:
		absent, trimmed, err := s.warrenLacks(ctx, id, c.compared.fingerprint, c.compare)
		if err != nil && (adminapi.Temporary(err) || ctx.Err() != nil) {
			return "", inWarren(err)
		}
		if err != nil {
			return "Warren does not show the last copied message, which needs read permission on the stream: " +
				err.Error(), nil
		}
		w.changed, w.dropped = absent && !trimmed, absent && trimmed
	}
	if c.end > 0 {
		s.witnesses[id] = witness{c.last, w.changed, w.dropped}
	}
	c.lastDropped = w.dropped
	if w.changed {
		return s.restarted(c), nil
	}
	return "", nil
}

// restarted marks a stream as replaced, and returns the refusal.
func (s *streams) restarted(c *copyState) string {
	c.replaced = true
	return fmt.Sprintf("the stream ends at offset %d, but was copied up to %d with other messages; if it was "+
		"declared again at the source, delete it or its cursor %s in Warren", c.end, c.copied, s.cursor)
}

// warrenLacks reports whether the copy of the message at a source offset is absent from Warren's stream,
// and whether retention may have removed it. Other messages can have shifted the copy to a higher offset,
// which is usually near the end.
func (s *streams) warrenLacks(ctx context.Context, id queueID, want fingerprint, offset int64) (absent, trimmed bool, err error) {
	page, err := s.peekWarren(ctx, id, offset)
	if err != nil || page.has(want) {
		return false, false, err
	}
	if len(page.Messages) == 0 {
		return true, true, nil
	}
	trimmed, offset = page.Messages[0].Offset > offset, page.Messages[0].Offset
	end := page.Last
	for from, upto := end, int64(math.MaxInt64); from > offset; upto = from {
		from = max(from-max(end-from, searchPage), offset)
		for at := from; at < upto; at = page.Next - 1 {
			if page, err = s.peekWarren(ctx, id, at); err != nil || page.has(want) {
				return false, false, err
			}
			if page.Next == 0 {
				break
			}
		}
	}
	return true, trimmed, nil
}

// peekedPage is a part of a stream in Warren. Next and Last are sequences, which exceed offsets by 1.
type peekedPage struct {
	Next, Last int64
	Messages   []struct {
		Offset     int64  `json:"stream_offset"`
		Payload    string `json:"payload"`
		Encoding   string `json:"payload_encoding"`
		Size       int    `json:"payload_bytes"`
		Properties object `json:"properties"`
	}
}

func (s *streams) peekWarren(ctx context.Context, id queueID, offset int64) (page peekedPage, err error) {
	query := fmt.Sprintf("?from=%d&limit=%d&truncate=%d", offset+1, searchPage, fingerprintBytes)
	err = s.warren.Get(ctx, adminapi.Path("queues", id.Vhost, id.Name, "messages")+query, &page)
	return page, err
}

func (p peekedPage) has(want fingerprint) bool {
	for _, m := range p.Messages {
		got := fingerprint{id: m.Properties.text("message_id"), beginning: m.Payload, size: m.Size}
		if m.Encoding == "base64" {
			body, _ := base64.StdEncoding.DecodeString(m.Payload)
			got.beginning = string(body)
		}
		if got == want {
			return true
		}
	}
	return false
}
