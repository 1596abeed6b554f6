package cli

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

type mqttCommand struct {
	Sessions struct {
		List   listMQTTSessions  `cmd:"" help:"List MQTT sessions."`
		Show   showMQTTSession   `cmd:"" help:"Show an MQTT session and its subscriptions."`
		Delete deleteMQTTSession `cmd:"" help:"Delete an MQTT session and its messages, disconnect its client and publish its will."`
	} `cmd:"" help:"List, show or delete MQTT sessions."`
	Retained struct {
		List   listRetained   `cmd:"" help:"List retained MQTT messages."`
		Show   showRetained   `cmd:"" help:"Print the payload of a topic's retained message."`
		Delete deleteRetained `cmd:"" help:"Delete a topic's retained message."`
	} `cmd:"" help:"List, show or delete retained MQTT messages."`
}

// mqttKind names sessions or retained messages in the API's paths, and one of them in messages.
type mqttKind struct{ path, noun string }

var (
	mqttSessions = mqttKind{"sessions", "MQTT session"}
	mqttRetained = mqttKind{"retained", "retained message"}
)

type mqttTarget struct{ adminTarget }

// call sends a request for the object that query has as its name, or else for the list.
func (t *mqttTarget) call(ctx context.Context, method string, kind mqttKind, query url.Values, result any) error {
	t.tag = "management"
	api, err := t.admin(ctx)
	if err != nil {
		return err
	}
	path, missing := adminapi.Path("mqtt", kind.path, t.Vhost), "no virtual host"
	if query.Has("name") {
		path, missing = path+"/-", fmt.Sprintf("no %s %q in virtual host", kind.noun, query.Get("name"))
	}
	send := api.Change
	if method == http.MethodGet {
		send = api.Do
	}
	if err = send(ctx, method, path+"?"+query.Encode(), nil, result); adminapi.Status(err) != http.StatusNotFound {
		return err
	}
	if adminapi.Status(api.Get(ctx, adminapi.Path("mqtt", kind.path)+"?page=1", nil)) == http.StatusNotFound {
		return fmt.Errorf("the leader's release has no %ss; upgrade the cluster", kind.noun)
	}
	return fmt.Errorf("%s %s", missing, t.Vhost)
}

func (t *mqttTarget) delete(ctx context.Context, std Streams, kind mqttKind, name string) error {
	if err := t.call(ctx, http.MethodDelete, kind, url.Values{"name": {name}}, nil); err != nil {
		return err
	}
	return printLine(std.Out, "deleted %s %q", kind.noun, name)
}

type mqttQuery struct {
	mqttTarget
	JSON bool `name:"json" help:"Print all fields as JSON."`
}

// fetch decodes a response into result or, with --json, prints it.
func (q *mqttQuery) fetch(ctx context.Context, std Streams, kind mqttKind, query url.Values, result any) error {
	var raw json.RawMessage
	if q.JSON {
		result = &raw
	}
	if err := q.call(ctx, http.MethodGet, kind, query, result); err != nil || !q.JSON {
		return err
	}
	return printJSON(std.Out, raw)
}

// unixMillis is a time in the management API. Zero prints as nothing.
type unixMillis int64

func (ms unixMillis) String() string {
	if ms == 0 {
		return ""
	}
	return time.UnixMilli(int64(ms)).UTC().Format(time.RFC3339)
}

type mqttSessionRow struct {
	Client            string     `json:"client_id"`
	Since             unixMillis `json:"since_timestamp"`
	Expires           unixMillis `json:"expires_timestamp"`
	WillTopic         string     `json:"will_topic"`
	SubscriptionCount int        `json:"subscription_count"`
	QoS0Dropped       int64      `json:"qos0_dropped"`
	Connected         bool
	Connection, Queue string
	Expiry, Messages  int64
	Subscriptions     []struct {
		Filter string
		QoS    int
	}
}

type listMQTTSessions struct {
	mqttQuery
	Filter string `arg:"" optional:"" help:"List only sessions whose client ID contains this text."`
}

// Run lists the sessions.
func (l *listMQTTSessions) Run(ctx context.Context, std Streams) error {
	var rows []mqttSessionRow
	if err := l.fetch(ctx, std, mqttSessions, url.Values{"search": {l.Filter}}, &rows); err != nil || l.JSON {
		return err
	}
	t := newTable(std.Out, "CLIENT", "CONNECTED", "SUBSCRIPTIONS", "MESSAGES", "SINCE", "EXPIRES")
	for _, r := range rows {
		t.row(r.Client, r.Connected, r.SubscriptionCount, r.Messages, r.Since, r.Expires)
	}
	return t.flush()
}

type showMQTTSession struct {
	mqttQuery
	Client string `arg:"" help:"Client ID."`
}

// Run prints the session.
func (s *showMQTTSession) Run(ctx context.Context, std Streams) error {
	var r mqttSessionRow
	if err := s.fetch(ctx, std, mqttSessions, url.Values{"name": {s.Client}}, &r); err != nil || s.JSON {
		return err
	}
	t := newTable(std.Out, "client", r.Client)
	for _, row := range [][]any{{"connected", r.Connected}, {"since", r.Since}, {"connection", r.Connection},
		{"expiry", time.Duration(r.Expiry) * time.Second}, {"expires", r.Expires.String()},
		{"will topic", r.WillTopic}, {"queue", r.Queue}, {"messages", r.Messages}, {"dropped", r.QoS0Dropped}} {
		if row[1] != "" {
			t.row(row...)
		}
	}
	for _, x := range r.Subscriptions {
		t.row("subscription", x.Filter, fmt.Sprint("QoS ", x.QoS))
	}
	return t.flush()
}

type deleteMQTTSession struct {
	mqttTarget
	Client string `arg:"" help:"Client ID."`
}

// Run deletes the session.
func (d *deleteMQTTSession) Run(ctx context.Context, std Streams) error {
	return d.delete(ctx, std, mqttSessions, d.Client)
}

type retainedRow struct {
	Topic, Payload string
	QoS            int
	Encoding       string     `json:"payload_encoding"`
	Bytes          int        `json:"payload_bytes"`
	Stored         unixMillis `json:"stored_timestamp"`
	Expires        unixMillis `json:"expires_timestamp"`
}

type listRetained struct {
	mqttQuery
	Filter string `arg:"" optional:"" help:"List only messages whose topic contains this text, which has no wildcards."`
}

// Run lists the retained messages.
func (l *listRetained) Run(ctx context.Context, std Streams) error {
	if strings.ContainsAny(l.Filter, "+#") {
		return usageErrorf("no topic contains + or #; give a part of a topic, such as sensors/")
	}
	var rows []retainedRow
	if err := l.fetch(ctx, std, mqttRetained, url.Values{"search": {l.Filter}}, &rows); err != nil || l.JSON {
		return err
	}
	t := newTable(std.Out, "TOPIC", "QOS", "BYTES", "STORED", "EXPIRES")
	for _, r := range rows {
		t.row(r.Topic, r.QoS, r.Bytes, r.Stored, r.Expires)
	}
	return t.flush()
}

type showRetained struct {
	mqttQuery
	Topic string `arg:"" help:"Topic, without wildcards."`
}

// Run prints the payload as get prints a body.
func (s *showRetained) Run(ctx context.Context, std Streams) error {
	var r retainedRow
	if err := s.fetch(ctx, std, mqttRetained, url.Values{"name": {s.Topic}}, &r); err != nil || s.JSON {
		return err
	}
	if r.Encoding == "base64" {
		payload, err := base64.StdEncoding.DecodeString(r.Payload)
		if err != nil {
			return fmt.Errorf("the payload in the response: %w", err)
		}
		r.Payload = string(payload)
	}
	if isTerminal(std.Out) {
		r.Payload = printable.Text(r.Payload, "\n\t")
	}
	_, err := fmt.Fprintln(std.Out, r.Payload)
	return err
}

type deleteRetained struct {
	mqttTarget
	Topic string `arg:"" help:"Topic, without wildcards."`
}

// Run deletes the retained message.
func (d *deleteRetained) Run(ctx context.Context, std Streams) error {
	return d.delete(ctx, std, mqttRetained, d.Topic)
}
