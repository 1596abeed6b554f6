// Package death writes the x-death headers of a dead letter, and detects cycles from them. Its
// output is replicated state, and may change only with a feature level.
package death

import (
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

const (
	// MaxDeaths is the maximum of Letter.Deaths, the count of broker-written x-death entries.
	MaxDeaths = 255
	// maxEntries limits the length of an x-death header. The oldest entries are dropped.
	maxEntries = 255
	// maxDeadLetterProperties limits a dead letter's properties, in bytes, to what a publisher may
	// send, because clients must receive them in one frame. Without the limit, each dead-lettering
	// would add another copy of a long CC header. Of this limit, deathOverheadBytes are reserved
	// for the other header fields that dead-lettering adds.
	maxDeadLetterProperties = 131_052
	deathOverheadBytes      = 4096
)

// Rejected is the reason of a message that a consumer rejected. It ends cycle detection.
const Rejected = "rejected"

// DeliveryLimit is the reason of a message that has failed too often.
const DeliveryLimit = "delivery_limit"

// Message is a message before it is dead-lettered.
type Message struct {
	Exchange, RoutingKey string
	Properties           []byte // includes the BCC header, if any
	Deaths               uint8  // number of leading x-death entries that the broker wrote
}

// Cause says where, why and when a message is dead-lettered.
type Cause struct {
	Queue, Reason string
	Time          int64 // Unix ms
	OverrideKey   bool  // Key replaces the routing key and the CC and BCC headers
	Key           string
}

// Letter describes one dead-lettering of a message: its new routing key and properties, and the
// history used for cycle detection.
type Letter struct {
	Key        string
	Properties []byte // includes the BCC header, if any
	Deaths     uint8
	history    []entry // x-death entries, newest first; Deaths counts the leading ones that the broker wrote
}

// entry is one entry of an x-death header.
type entry struct {
	queue, reason string
	bytes         []byte // the encoded field table
}

// Record records one dead-lettering in the message's x-death header. An existing entry with the
// same queue and reason moves to the front and has its count incremented; its other fields are
// unchanged.
func Record(p *Message, c *Cause) *Letter {
	fields := table.Headers(p.Properties, nil)
	d := &Letter{Key: p.RoutingKey, history: parseEntries(fields)}
	if c.OverrideKey {
		d.Key = c.Key
	}
	same := func(e entry) bool { return e.queue == c.Queue && e.reason == c.Reason }
	d.Deaths = min(p.Deaths, uint8(min(len(d.history), MaxDeaths)))
	if at := slices.IndexFunc(d.history, same); at >= 0 {
		e := d.history[at]
		e.bytes = incrementCount(e.bytes)
		d.history = slices.Insert(slices.Delete(d.history, at, at+1), 0, e)
		if at >= int(d.Deaths) {
			d.Deaths = min(d.Deaths, MaxDeaths-1) + 1
		}
	} else {
		e := entry{queue: c.Queue, reason: c.Reason, bytes: newEntry(p, c, fields)}
		d.history = slices.Insert(d.history, 0, e)
		d.Deaths = min(d.Deaths, MaxDeaths-1) + 1
	}
	d.history = d.history[:min(len(d.history), maxEntries)]
	d.Properties = table.WithoutExpiration(table.WithHeaders(p.Properties, d.headers(p, c, fields)))
	return d
}

// WouldCycle reports whether the message was already dead-lettered from the queue and has not been
// rejected since. Routing it there again would loop forever. Exceeding the delivery limit of a queue
// counts as a rejection if hasDefaultLimit says so.
func (d *Letter) WouldCycle(queue string, hasDefaultLimit func(queue string) bool) bool {
	for _, e := range d.history[:d.Deaths] {
		if e.reason == Rejected || e.reason == DeliveryLimit && hasDefaultLimit(e.queue) {
			return false
		}
		if e.queue == queue {
			return true
		}
	}
	return false
}

// headers returns the message's encoded headers, updated to record this dead-lettering.
func (d *Letter) headers(p *Message, c *Cause, fields []table.Field) (encoded []byte) {
	first := table.Find(fields, "x-first-death-queue") == nil
	for i := range fields {
		switch f := &fields[i]; f.Name {
		case "x-death", "x-last-death-reason", "x-last-death-queue", "x-last-death-exchange":
		case "CC", "BCC":
			if !c.OverrideKey {
				encoded = f.Append(encoded)
			}
		case "x-first-death-reason", "x-first-death-queue", "x-first-death-exchange":
			if !first {
				encoded = f.Append(encoded)
			}
		default:
			encoded = f.Append(encoded)
		}
	}
	var list []byte
	for _, e := range d.history {
		list = append(binary.BigEndian.AppendUint32(append(list, 'F'), uint32(len(e.bytes))), e.bytes...)
	}
	encoded = (&table.Field{Name: "x-death", Tag: 'A', Value: list}).Append(encoded)
	which := []string{"x-last-death-"}
	if first {
		which = []string{"x-first-death-", "x-last-death-"}
	}
	for _, prefix := range which {
		encoded = table.AppendText(encoded, prefix+"reason", c.Reason)
		encoded = table.AppendText(encoded, prefix+"queue", c.Queue)
		encoded = table.AppendText(encoded, prefix+"exchange", p.Exchange)
	}
	return encoded
}

// parseEntries returns the entries of the x-death header, skipping elements that are not tables.
func parseEntries(fields []table.Field) (entries []entry) {
	f := table.Find(fields, "x-death")
	if f == nil || f.Tag != 'A' {
		return nil
	}
	for rest := f.Value; len(rest) > 0; {
		tag, value, after, ok := table.CutValue(rest)
		if !ok {
			return entries
		}
		rest = after
		inner, ok := table.Parse(value, nil)
		if tag != 'F' || !ok {
			continue
		}
		e := entry{bytes: value}
		if f := table.Find(inner, "queue"); f != nil {
			e.queue = string(f.Value)
		}
		if f := table.Find(inner, "reason"); f != nil {
			e.reason = string(f.Value)
		}
		entries = append(entries, e)
	}
	return entries
}

// incrementCount returns a copy of an encoded x-death entry with its count increased by one.
func incrementCount(encoded []byte) (out []byte) {
	fields, _ := table.Parse(encoded, nil)
	count := int64(0)
	if f := table.Find(fields, "count"); f != nil {
		count, _ = f.Integer()
	}
	out = table.AppendLong(out, "count", count+1)
	for i := range fields {
		if fields[i].Name != "count" {
			out = fields[i].Append(out)
		}
	}
	return out
}

// newEntry encodes the x-death entry for a message that is dead-lettered from this queue for this
// reason for the first time. The entry always lists the message's routing key, followed by as many
// CC keys as fit.
func newEntry(p *Message, c *Cause, fields []table.Field) (encoded []byte) {
	var keys []byte
	for i, key := range append([]string{p.RoutingKey}, table.Strings(table.Find(fields, "CC"))...) {
		if i > 0 && len(p.Properties)+len(keys)+5+len(key) > maxDeadLetterProperties-deathOverheadBytes {
			break
		}
		keys = append(binary.BigEndian.AppendUint32(append(keys, 'S'), uint32(len(key))), key...)
	}
	encoded = table.AppendLong(nil, "count", 1)
	encoded = table.AppendText(encoded, "reason", c.Reason)
	encoded = table.AppendText(encoded, "queue", c.Queue)
	encoded = (&table.Field{Name: "time", Tag: 'T', Value: binary.BigEndian.AppendUint64(nil, uint64(c.Time/1000))}).Append(encoded)
	encoded = table.AppendText(encoded, "exchange", p.Exchange)
	encoded = (&table.Field{Name: "routing-keys", Tag: 'A', Value: keys}).Append(encoded)
	if _, text, ok := table.Expiration(p.Properties); ok {
		encoded = table.AppendText(encoded, "original-expiration", text)
	}
	return encoded
}
