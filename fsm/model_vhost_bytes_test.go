package fsm

import (
	"fmt"
	"slices"
	"testing"
)

// size returns the total body size in a vhost's queues.
func (m *model) size(v *modelVhost) (bytes int) {
	count := func(q *modelQueue) {
		for _, x := range q.live {
			bytes += len(x.Body)
		}
		for _, x := range q.dying {
			bytes += len(x.Body)
		}
	}
	for _, q := range slices.Concat(m.queues, m.draining) {
		if q.vhost == v {
			count(q)
		}
	}
	for _, q := range m.delayQueues(v) {
		count(q)
	}
	return bytes
}

// hasCapacity reports whether a vhost can store that many more bytes.
func (m *model) hasCapacity(v *modelVhost, bytes int) bool {
	return v.maxBytes < 0 || bytes == 0 || m.size(v)+bytes <= v.maxBytes
}

// reachesLimit reports whether at least limit objects match. A negative limit is never reached.
func reachesLimit[T any](limit int, objects []T, matches func(T) bool) bool {
	n := 0
	for _, o := range objects {
		if matches(o) {
			n++
		}
	}
	return limit >= 0 && n >= limit
}

// growth returns the bytes that a publish would add to its vhost.
func (m *model) growth(p *Publish, settles bool) (bytes int) {
	body := len(p.Body)
	if p.Upload != 0 {
		body = len(m.uploads[modelUpload{p.Session, p.Upload}])
	}
	r := m.routeFrom(m.exchange(m.vhost(p.Vhost), p.Exchange), p, fromPublisher)
	for q := range r.reached {
		if !m.staysDuplicate(q, p, settles) {
			bytes += body
		}
	}
	return bytes + body*len(r.delays)
}

// has reports whether the window has already seen the message. Unlike checkDuplicate, it does not
// count the duplicate.
func (w *modelWindow) has(p *Publish, now int64) bool {
	value, ok := w.value(p)
	return ok && slices.ContainsFunc(w.entries, func(h modelDedupEntry) bool { return h.value == value && (w.time == 0 || h.at+w.time > now) })
}

// vhostsAccept reports whether all vhosts have capacity for a transaction's publishes.
func (m *model) vhostsAccept(c *Transaction) bool {
	grown := map[*modelVhost]int{}
	for _, o := range c.Operations {
		p, ok := o.(*Publish)
		if !ok {
			continue
		}
		if first, _ := m.history(p); first != nil {
			continue
		}
		v := m.vhost(p.Vhost)
		if m.exchange(v, p.Exchange).window.has(p, m.clock) {
			continue
		}
		grown[v] += m.growth(p, hasSettles(c))
		if !m.hasCapacity(v, grown[v]) {
			return false
		}
	}
	return true
}

// max-bytes covers all messages in a vhost: ready, unacknowledged, delayed and awaiting
// dead-lettering. A message that does not fit is enqueued nowhere.
func TestVhostMaxBytes(t *testing.T) {
	w := newHarness(t)
	body := func(n int) []byte { return make([]byte, n) }
	full := func(have, limit int) string {
		return fmt.Sprintf("612 QUEUE_FULL - the message would exceed the limit of vhost '/': its queues hold %d "+
			"of at most %d bytes (max-bytes)", have, limit)
	}
	to := func(exchange, key string, n int) *Publish {
		return &Publish{Vhost: 1, Exchange: exchange, RoutingKey: key, Body: body(n)}
	}
	w.do(durableQueue("a"), durableQueue("b", "x-dead-letter-exchange", "amq.direct"), durableQueue("once", "x-deduplication-header", "id"),
		PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "a"}, PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "b"},
		PutLimit{Vhost: 1, Name: "max-bytes", Value: 100}, PutVhost{Name: "other"})
	same := &Publish{Vhost: 1, RoutingKey: "once", Body: body(10), Properties: properties(encodeTable("id", "1"), 2)}
	late := &Publish{Vhost: 1, RoutingKey: "a", Body: body(10), Properties: properties(encodeTable("x-delay", "1000"), 2)}
	w.expect(outcomeCase{to("", "a", 60), ""}, outcomeCase{to("amq.fanout", "", 21), full(60, 100)}, outcomeCase{to("amq.fanout", "", 10), ""}, outcomeCase{same, ""}, outcomeCase{late, ""},
		// The vhost is full now, because the delayed message counts too.
		outcomeCase{to("", "b", 1), full(100, 100)}, outcomeCase{same, ""}, outcomeCase{late, full(100, 100)},
		outcomeCase{to("", "b", 0), ""}, outcomeCase{to("", "nowhere", 50), ""}, // empty and unroutable messages add no bytes
		outcomeCase{&Transaction{Operations: []Command{to("", "a", 0), to("", "a", 1)}}, "612 QUEUE_FULL - the transaction's messages would exceed the limit of vhost '/' (max-bytes)"})
	a, b := w.queueNumber("a"), w.queueNumber("b")
	w.do(&Settle{Queue: b, Kind: Reject, Runs: []Run{{From: 1, To: 1}}}) // a message awaiting dead-lettering still counts
	w.expect(outcomeCase{to("", "a", 1), full(100, 100)})
	w.do(&DeadLetter{Queue: b, Sequence: 1, Message: *to("amq.fanout", "", 10)}) // the unroutable dead letter frees its bytes
	w.expect(outcomeCase{to("", "a", 11), full(90, 100)}, outcomeCase{to("", "a", 10), ""})
	w.do(&Settle{Queue: a, Runs: []Run{{From: 1, To: 1}}})
	w.expect(outcomeCase{&Transaction{Operations: []Command{to("", "a", 30), to("", "b", 31)}}, "612 QUEUE_FULL - the transaction's messages would exceed the limit of vhost '/' (max-bytes)"},
		outcomeCase{&Transaction{Operations: []Command{to("", "a", 30), to("", "b", 30)}}, ""})
	w.do(PutLimit{Vhost: 1, Name: "max-bytes", Value: 10}) // existing messages are kept
	w.expect(outcomeCase{to("", "a", 1), full(100, 10)})
	w.do(&Purge{Queue: a}, DeleteQueue{Vhost: 1, Name: "b"}, DeleteQueue{Vhost: 1, Name: "once"})
	w.expect(outcomeCase{to("", "a", 1), full(10, 10)})
	w.do(PutLimit{Vhost: 1, Name: "max-bytes", Value: -1})
	w.expect(outcomeCase{to("", "a", 1000), ""})
}
