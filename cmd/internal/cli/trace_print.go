package cli

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// traceRecord has the fields of a trace's line that are shown as text.
type traceRecord struct {
	Time                    time.Time
	Event, Message          string
	Exchange, Queue, Reason string
	MessageID               string   `json:"message_id"`
	CorrelationID           string   `json:"correlation_id"`
	RoutingKey              string   `json:"routing_key"`
	DeliveryCount           uint64   `json:"delivery_count"`
	ElapsedMS               *float64 `json:"elapsed_ms"`
	Count                   uint64
	Untracked               bool
	To                      []string
	Client                  *struct{ Name, User, Peer string }
	Content                 *traceContent
}

type traceContent struct {
	Properties json.RawMessage
	Payload    *string
	Bytes      int    `json:"payload_bytes"`
	Encoding   string `json:"payload_encoding"`
}

func (r *traceRecord) clock() string { return r.Time.Local().Format("15:04:05.000") }

// interruptsAll reports whether the record is a gap in which any message may have had steps.
func (r *traceRecord) interruptsAll() bool {
	return r.Event == "gap" && r.Message+r.Queue+r.Exchange == ""
}

// text returns the record as one line, which the caller must escape.
func (r *traceRecord) text(withContent bool) string {
	var parts []string
	add := func(present bool, text string) {
		if present {
			parts = append(parts, text)
		}
	}
	origin := strings.TrimSuffix(r.Exchange+" "+r.RoutingKey, " ")
	place := cmp.Or(r.Queue, origin)
	if len(r.To) > 0 {
		place += " -> " + strings.Join(r.To, ", ")
	}
	add(place != "", place)
	add(r.Queue != "" && origin != "" && r.Content != nil, "via "+origin) // the message's first step
	if c := r.Client; c != nil {
		name := cmp.Or(c.Name, strings.Trim(c.User+"@"+c.Peer, "@"))
		add(name != "" && r.Event == "delivered", "to "+name)
		add(name != "" && r.Event != "delivered", "by "+name)
	}
	add(r.DeliveryCount > 0, fmt.Sprint("attempt ", r.DeliveryCount+1))
	if r.ElapsedMS != nil {
		parts = append(parts, "after "+elapsedText(*r.ElapsedMS))
	}
	add(r.Reason != "", "("+r.Reason+")")
	add(r.Count == 1, "[1 message]")
	add(r.Count > 1, fmt.Sprintf("[%d messages]", r.Count))
	add(r.Message != "" && place != "", "["+strings.TrimSuffix(r.Message+" "+r.MessageID, " ")+"]")
	add(r.CorrelationID != "", "correlation "+r.CorrelationID)
	if withContent && r.Content != nil {
		parts = append(parts, r.Content.parts()...)
	}
	return fmt.Sprintf("%s %-13s %s", r.clock(), r.Event, strings.Join(parts, "  "))
}

func elapsedText(milliseconds float64) string {
	if milliseconds < 1000 {
		return fmt.Sprintf("%.1fms", milliseconds)
	}
	return (time.Duration(milliseconds) * time.Millisecond).String()
}

// parts describes the headers and the start of the body.
func (c *traceContent) parts() (parts []string) {
	var properties struct{ Headers json.RawMessage }
	// The API may write empty properties as a list.
	if json.Unmarshal(c.Properties, &properties) == nil && len(properties.Headers) > len("{}") {
		parts = append(parts, "headers "+string(properties.Headers))
	}
	if c.Payload == nil {
		return parts
	}
	body := *c.Payload
	if decoded, err := base64.StdEncoding.DecodeString(body); c.Encoding == "base64" && err == nil {
		body = string(decoded)
	}
	if len(body) < c.Bytes || body == "" {
		return append(parts, fmt.Sprintf("body (%d of %d bytes) %s", len(body), c.Bytes, body))
	}
	return append(parts, "body "+body)
}
