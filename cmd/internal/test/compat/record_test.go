package compat

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// The top-level entries of a fixture's archive.
const (
	dataDir    = "data"
	recordFile = "record.json"
)

// record holds the expected values for a fixture, as reported by the binary that wrote it.
type record struct {
	Written       time.Time
	ClusterID     string
	SnapshotIndex uint64       // index of the newest snapshot; 0 if there is none
	Checkpoints   []checkpoint // hashes after the snapshot; the last is at the end of the log
	Objects       objects      // observed after restarting that binary on the directory
}

// checkpoint is the state hash after a step of the scenario.
type checkpoint struct {
	Step  string
	Index uint64
	Hash  string
}

// objects describes each object and message that a client can see, by kind and name.
type objects map[string]fields

// fields are the formatted values of an object. Field names and formats must match the existing
// fixtures, but new fields may be added.
type fields map[string]string

func (o objects) add(name string, values table) {
	o[name] = fields{}
	for field, value := range values {
		o[name][field] = fmt.Sprint(value)
	}
}

// omitHeldExpiry removes the times that the hold of a restore or a recovery postpones.
func (o objects) omitHeldExpiry() {
	for name, fields := range o {
		if strings.Contains(name, "/aging ") || strings.Contains(name, "/held-stream ") {
			delete(fields, "expires")
		}
	}
}

// eventExchange is created by raising the feature level, as are the queues for QoS 0.
const eventExchange = "exchange //amq.rabbitmq.event"

// expect reports each difference from the recorded objects.
func (o objects) expect(t *testing.T, when string, recorded objects) {
	t.Helper()
	o.omitNewQoS0Queues(t, recorded)
	for _, name := range slices.Sorted(maps.Keys(recorded)) {
		if o[name] == nil {
			t.Errorf("%s: %s is missing", when, name)
			continue
		}
		for field, want := range recorded[name] {
			if got := o[name][field]; got != want {
				t.Errorf("%s: %s has %s %q, want %q", when, name, field, got, want)
			}
		}
	}
	for name := range o {
		if recorded[name] == nil && name != eventExchange {
			t.Errorf("%s: unexpected %s", when, name)
		}
	}
}

// observe lists all objects and messages of a node without changing them.
func observe(t *testing.T, node endpoint) objects {
	o := objects{}
	s := node.connect(t, "/")
	defer s.close()
	for _, l := range list(s, s.conn.Limits) {
		o.add(fmt.Sprintf("limit %s of vhost %q, user %q", l.Name, l.Vhost, l.User), table{"value": l.Value})
	}
	for _, v := range list(s, s.conn.Vhosts) {
		o.add("vhost "+v.Name, table{"queues": v.Queues, "messages": v.Messages})
		vhost := node.connect(t, v.Name)
		o.addVhost(vhost)
		vhost.close()
	}
	return o
}

func (o objects) addVhost(s *session) {
	decode := func(encoded []byte) string {
		decoded, err := native.DecodeTable(encoded)
		check(s.t, err)
		return fmt.Sprint(table(decoded))
	}
	for _, e := range list(s, s.conn.Exchanges) {
		o.add("exchange "+s.vhost+"/"+e.Name, table{"type": e.Kind, "durable": e.Durable,
			"auto-delete": e.AutoDelete, "internal": e.Internal, "arguments": decode(e.Arguments)})
	}
	for _, b := range list(s, s.conn.Bindings) {
		name := fmt.Sprintf("binding %s/%s to %s by %q %s", s.vhost, b.Source, b.Destination, b.BindingKey, decode(b.Arguments))
		o.add(name, table{"kind": b.DestinationKind})
	}
	for kind, policies := range map[string][]native.PolicyRow{
		"policy":          list(s, s.conn.Policies),
		"operator policy": list(s, s.conn.OperatorPolicies),
	} {
		for _, p := range policies {
			o.add(kind+" "+s.vhost+"/"+p.Name, table{"pattern": p.Pattern, "apply-to": p.ApplyTo,
				"priority": p.Priority, "definition": decode(p.Definition)})
		}
	}
	for _, q := range list(s, s.conn.Queues) {
		o.add("queue "+s.vhost+"/"+q.Name, table{"durable": q.Durable, "exclusive": q.Exclusive,
			"auto-delete": q.AutoDelete, "arguments": decode(q.Arguments), "messages": q.Messages, "bytes": q.MessageBytes})
		for _, m := range s.peek(q.Name) {
			o.add(fmt.Sprintf("message %s/%s %d", s.vhost, q.Name, m.Sequence), describe(m))
		}
	}
}

func describe(m client.Peeked) table {
	return table{
		"id": m.ID, "state": m.State, "reason": m.Reason, "deliveries": m.Deliveries,
		"redelivered": m.Redelivered, "deaths": m.Deaths, "expires": m.Expires.UTC(), "level": m.Level,
		"exchange": m.Exchange, "routing-key": m.RoutingKey,
		"content-type": m.ContentType, "content-encoding": m.ContentEncoding, "headers": m.Headers,
		"priority": m.Priority, "correlation-id": m.CorrelationID, "reply-to": m.ReplyTo,
		"expiration": m.Expiration, "message-id": m.MessageID, "timestamp": m.Timestamp.UTC(),
		"type": m.Type, "user-id": m.UserID, "app-id": m.AppID, "transient": m.Transient,
		"body-bytes": m.BodyBytes, "body-start-sha256": fmt.Sprintf("%.8x", sha256.Sum256(m.Body)),
	}
}
