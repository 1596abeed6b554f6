package management

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/broker/internal/leader/follow"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	traceStallTimeout = 30 * time.Second // how long a client may fail to read its trace
	// maxTracedProperties bounds the line that waits for such a client. Larger properties are omitted.
	maxTracedProperties = 128 << 10
)

var (
	followMessages = requirement{role: auth.Monitoring, onPath: (*call).permitContents, timeout: transferTimeout,
		text: "tag monitoring and vhost access; each step needs read on its queue or exchange"}
	followOptions = options{texts: []string{"exchange", "queue", "key", "header", "message_id", "correlation_id",
		"trace_id", "body", "duration"}}
)

// follow streams the steps of the matching messages until the client disconnects.
func (c *call) follow() error {
	response := &downloadResponse{contentType: "application/x-ndjson", stall: traceStallTimeout}
	return c.download(response, followOptions, func(ctx context.Context, w io.Writer) error {
		q, err := parseFollowQuery(c.r.URL.Query())
		if err != nil {
			return err
		}
		v, err := c.lookupFollowed(q)
		if err != nil {
			return err
		}
		c.w.Header().Set("X-Accel-Buffering", "no") // nginx would hold the lines back
		c.w.Header().Set("X-Content-Type-Options", "nosniff")
		err = c.inspection.Follow(ctx, c.client(), v, q, w)
		if errors.Is(err, follow.ErrTooMany) {
			return &httpError{http.StatusTooManyRequests, errorBody{"too_many_requests", err.Error()}}
		}
		return err
	})
}

// traceRefusal tells traces of a publish that has failed before its session could.
func (c *call) traceRefusal(err error) {
	if c.unpublished == nil {
		return
	}
	reason := asHTTPError(err).Reason
	if err == errNotFound {
		reason = "the exchange does not exist"
	}
	_ = c.withSession(c.args[0], func(s *broker.Session) error { // the response reports err instead
		broker.ReportDiscard(s, fsm.MessageRefused, reason, c.unpublished...)
		return nil
	})
}

// lookupFollowed checks that the objects of a trace exist, and returns its vhost.
func (c *call) lookupFollowed(q broker.FollowQuery) (fsm.VhostInfo, error) {
	missing := func(reason string) error {
		return &httpError{http.StatusNotFound, errorBody{"Object Not Found", reason}}
	}
	v, found := c.inspection.Vhost(c.args[0])
	if !found {
		return v, missing(fmt.Sprintf("no vhost '%.255s'", c.args[0]))
	}
	if _, found := c.inspection.Queue(v, q.Queue); !found && q.Queue != "" && q.Queue != broker.ReplyQueue {
		return v, missing(fmt.Sprintf("no queue '%s' in vhost '%s'", q.Queue, v.Name))
	}
	if _, found := c.inspection.Exchange(v, exchangeName(q.Exchange)); !found {
		return v, missing(fmt.Sprintf("no exchange '%s' in vhost '%s'", q.Exchange, v.Name))
	}
	return v, nil
}

func parseFollowQuery(query url.Values) (q broker.FollowQuery, err error) {
	for _, name := range followOptions.texts {
		if name != "header" && (len(query[name]) > 1 || len(query.Get(name)) > fsm.MaxNameBytes) {
			return q, badRequest("%s takes one value of at most %d bytes", name, fsm.MaxNameBytes)
		}
	}
	q = broker.FollowQuery{Exchange: query.Get("exchange"), Queue: query.Get("queue"), MessageID: query.Get("message_id")}
	if text := query.Get("trace_id"); text != "" {
		id, err := hex.DecodeString(text)
		copy(q.TraceID[:], id)
		if err != nil || len(id) != len(q.TraceID) || q.TraceID == [16]byte{} {
			return q, badRequest("trace_id must be 32 hexadecimal digits that are not all 0, not %.60q", text)
		}
	}
	if text := query.Get("body"); text != "" {
		if q.Body, err = (body{"body": text}).number("body", 0, follow.MaxBody); err != nil {
			return q, err
		}
	}
	if text := query.Get("duration"); text != "" {
		if q.Duration, err = time.ParseDuration(text); err != nil || q.Duration <= 0 {
			return q, badRequest("duration must be a positive time such as 30s, not %.60q", text)
		}
	}
	if pattern := filterOf(query.Get("key"), "", nil); pattern.Key != "" {
		q.MatchesKey = func(key string) bool { return browse.Matches(&pattern, &fsm.Message{RoutingKey: key}) }
	}
	filter := filterOf("", "", query["header"])
	for _, h := range filter.Headers {
		if h.Name == "" {
			return q, badRequest("header must be NAME=VALUE or NAME, but has no name")
		}
	}
	if want := query.Get("correlation_id"); want != "" || !browse.MatchesAll(&filter) {
		q.Matches = func(m *fsm.Message) bool { // a trace does not apply this to private messages
			id, _ := amqp091.PropertyBytes(m.Properties).Value(amqp091.PropertyCorrelationID)
			return (want == "" || want == string(id)) && browse.Matches(&filter, m)
		}
	}
	q.Describe = func(m *fsm.Message, size int) []byte { return contentJSON(m, size, q.Body) }
	return q, browse.Check(&filter)
}

// contentJSON describes a message whose body has size bytes, with at most limit of them.
func contentJSON(m *fsm.Message, size, limit int) []byte {
	shown := min(limit, len(m.Body))
	for n := shown; shown < size && n > max(shown-utf8.UTFMax, 0); n-- { // text that is cut stays text
		if utf8.Valid(m.Body[:n]) {
			shown = n
			break
		}
	}
	o := object{}
	if len(m.Properties) > maxTracedProperties {
		o["properties_bytes"], m = len(m.Properties), &fsm.Message{Body: m.Body}
	}
	full := messageObject(m, shown, "auto")
	o["properties"] = full["properties"]
	if size >= 0 {
		o["payload_bytes"] = size
	}
	if size >= 0 && limit > 0 {
		o["payload"], o["payload_encoding"] = full["payload"], full["payload_encoding"]
	}
	text, _ := json.Marshal(o) // cannot fail
	return text
}
