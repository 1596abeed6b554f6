// Package retained holds MQTT's retained messages. They stay in memory and in the snapshot image,
// because apply copies them and reads no files. The limits may change only with a feature level.
package retained

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

const (
	contentBytes = keyed.Memory + 1 // an index of keyed.Usage
	overhead     = 352              // memory of a message besides its content, during a snapshot
)

// Limits are the cluster's limits on retained messages.
var Limits = []keyed.Limit{
	{Index: keyed.Count, Max: 100_000, Unit: "retained messages"},
	{Index: contentBytes, Max: 64 << 20, Unit: "bytes of retained messages"},
}

// Message is a retained message. Snapshots encode its fields, which therefore never change.
type Message struct {
	Vhost            uint64
	Topic            string
	Properties, Body []byte // as in a queue
	Stored, Expires  int64  // Unix ms; Expires is 0 for never
}

// Size returns the bytes that m counts towards the limit.
func Size(m *Message) uint64 { return uint64(len(m.Topic) + len(m.Properties) + len(m.Body)) }

// UsageOf returns what a message of a Size takes of each resource.
func UsageOf(size uint64) keyed.Usage {
	return keyed.Usage{keyed.Count: 1, keyed.Memory: overhead + 2*size, contentBytes: size}
}

// Table holds the retained messages of all vhosts. The zero value is empty.
type Table struct{ keyed.Table[Message] }

// Put stores m, whose slices must not change afterwards.
func (t *Table) Put(m Message) {
	h := digest.String(digest.Mix(digest.SeedRetained, m.Vhost), m.Topic)
	h = digest.Mix(digest.Mix(digest.Bytes(digest.Bytes(h, m.Properties), m.Body), uint64(m.Stored)), uint64(m.Expires))
	t.Set(m.Vhost, &keyed.Row[Message]{Name: m.Topic, Due: m.Expires, Hash: h, Usage: UsageOf(Size(&m)), Value: m})
}

// IsExpired reports whether m has expired at a time in Unix ms.
func IsExpired(m *Message, now int64) bool { return m.Expires != 0 && m.Expires <= now }

// Match returns the unexpired messages that match a filter, by topic, and how many it has compared:
// those that start like the filter up to its first wildcard.
func (t *Table) Match(vhost uint64, filter string, now int64) (matches []*Message, compared int) {
	compare := func(m *Message) {
		compared++
		if m != nil && !IsExpired(m, now) && topic.Match(filter, m.Topic) {
			matches = append(matches, m)
		}
	}
	compare(t.Get(vhost, strings.TrimSuffix(filter, "/#")))
	if wildcard := strings.IndexAny(filter, "+#"); wildcard >= 0 {
		rows := t.WithPrefix(vhost, filter[:wildcard])
		for r := range rows.Range(0, rows.Len()) {
			compare(&r.Value)
		}
	}
	return matches, compared
}
