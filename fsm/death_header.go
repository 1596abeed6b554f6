package fsm

import (
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/table"
)

const (
	// maxDeaths is the maximum of DeadLetter.Deaths, the count of broker-written x-death entries.
	maxDeaths = 255
	// maxDeathEntries limits the length of an x-death header. The oldest entries are dropped.
	maxDeathEntries = 255
	// maxDeadLetterProperties limits a dead letter's properties, in bytes, to what a publisher may
	// send, because clients must receive them in one frame. Without the limit, each dead-lettering
	// would add another copy of a long CC header. Of this limit, deathOverheadBytes are reserved
	// for the other header fields that dead-lettering adds.
	maxDeadLetterProperties = 131_052
	deathOverheadBytes      = 4096
)

// death describes one dead-lettering of a message: its new routing key and properties, and the
// history used for cycle detection.
type death struct {
	key        string
	properties []byte // includes the BCC header, if any
	deaths     uint8
	history    []deathEntry // x-death entries, newest first; deaths counts the leading ones that the broker wrote
}

// deathEntry is one entry of an x-death header.
type deathEntry struct {
	queue, reason string
	bytes         []byte // the encoded field table
}

// newDeath records one dead-lettering in the message's x-death header. An existing entry with the
// same queue and reason moves to the front and has its count incremented; its other fields are
// unchanged.
func newDeath(q *queue, reason Reason, c *DeadLetter, clock int64) *death {
	p := &c.Message
	fields := table.Headers(p.Properties, nil)
	d := &death{key: p.RoutingKey, history: parseDeaths(fields)}
	if q.rules.overrideDeadKey {
		d.key = q.rules.deadKey
	}
	same := func(e deathEntry) bool { return e.queue == q.name && e.reason == reason.String() }
	d.deaths = min(c.Deaths, uint8(min(len(d.history), maxDeaths)))
	if at := slices.IndexFunc(d.history, same); at >= 0 {
		e := d.history[at]
		e.bytes = incrementCount(e.bytes)
		d.history = slices.Insert(slices.Delete(d.history, at, at+1), 0, e)
		if at >= int(d.deaths) {
			d.deaths = min(d.deaths, maxDeaths-1) + 1
		}
	} else {
		e := deathEntry{queue: q.name, reason: reason.String(), bytes: newDeathEntry(q, reason, p, fields, clock)}
		d.history = slices.Insert(d.history, 0, e)
		d.deaths = min(d.deaths, maxDeaths-1) + 1
	}
	d.history = d.history[:min(len(d.history), maxDeathEntries)]
	d.properties = table.WithoutExpiration(table.WithHeaders(p.Properties, d.headers(q, reason, p, fields)))
	return d
}

// wouldCycle reports whether the message was already dead-lettered from q and has not been rejected
// since. Routing it to q again would loop forever.
func (d *death) wouldCycle(q *queue) bool {
	for _, e := range d.history[:d.deaths] {
		if e.reason == Rejected.String() {
			return false
		}
		if e.queue == q.name {
			return true
		}
	}
	return false
}

// headers returns the message's encoded headers, updated to record this dead-lettering.
func (d *death) headers(q *queue, reason Reason, p *Publish, fields []table.Field) (encoded []byte) {
	first := table.Find(fields, "x-first-death-queue") == nil
	for i := range fields {
		switch f := &fields[i]; f.Name {
		case "x-death", "x-last-death-reason", "x-last-death-queue", "x-last-death-exchange":
		case "CC", "BCC":
			if !q.rules.overrideDeadKey {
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
		encoded = table.AppendText(encoded, prefix+"reason", reason.String())
		encoded = table.AppendText(encoded, prefix+"queue", q.name)
		encoded = table.AppendText(encoded, prefix+"exchange", p.Exchange)
	}
	return encoded
}

// parseDeaths returns the entries of the x-death header, skipping elements that are not tables.
func parseDeaths(fields []table.Field) (entries []deathEntry) {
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
		e := deathEntry{bytes: value}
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

// newDeathEntry encodes the x-death entry for a message that is dead-lettered from q for this
// reason for the first time. The entry always lists the message's routing key, followed by as many
// CC keys as fit.
func newDeathEntry(q *queue, reason Reason, p *Publish, fields []table.Field, clock int64) (encoded []byte) {
	var keys []byte
	for i, key := range append([]string{p.RoutingKey}, table.Strings(table.Find(fields, "CC"))...) {
		if i > 0 && len(p.Properties)+len(keys)+5+len(key) > maxDeadLetterProperties-deathOverheadBytes {
			break
		}
		keys = append(binary.BigEndian.AppendUint32(append(keys, 'S'), uint32(len(key))), key...)
	}
	encoded = table.AppendLong(nil, "count", 1)
	encoded = table.AppendText(encoded, "reason", reason.String())
	encoded = table.AppendText(encoded, "queue", q.name)
	encoded = (&table.Field{Name: "time", Tag: 'T', Value: binary.BigEndian.AppendUint64(nil, uint64(clock/1000))}).Append(encoded)
	encoded = table.AppendText(encoded, "exchange", p.Exchange)
	encoded = (&table.Field{Name: "routing-keys", Tag: 'A', Value: keys}).Append(encoded)
	if _, text, ok := table.Expiration(p.Properties); ok {
		encoded = table.AppendText(encoded, "original-expiration", text)
	}
	return encoded
}
