package fsm

import (
	"cmp"
	"slices"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// limits draws the arguments of a length-limited queue.
func (d drawer) limits() []byte {
	var pairs []any
	if d.bool("x-max-length") {
		pairs = append(pairs, "x-max-length", drawOf(d, "x-max-length", int32(0), 1, 2, 5))
	}
	if len(pairs) == 0 || drawOf(d, "x-max-length-bytes", 0, 0, 1) == 1 {
		pairs = append(pairs, "x-max-length-bytes", drawOf(d, "x-max-length-bytes", int32(0), 20, 301, 700))
	}
	if overflow := drawOf(d, "x-overflow", "", "drop-head", "reject-publish", "reject-publish-dlx"); overflow != "" {
		pairs = append(pairs, "x-overflow", overflow)
	}
	if d.bool("dead") {
		pairs = append(pairs, "x-dead-letter-exchange", "amq.fanout")
		if drawOf(d, "kept", 0, 0, 1) == 1 {
			pairs = append(pairs, "x-dead-letter-strategy", "at-least-once")
		}
	}
	return encodeTable(pairs...)
}

// limits sets the queue's limits from its arguments.
func (q *modelQueue) limits(arguments []byte) {
	q.length, q.bytes = -1, -1
	fields, _ := table.Parse(arguments, nil)
	for i := range fields {
		switch f := &fields[i]; f.Name {
		case "x-max-length":
			q.length, _ = f.Integer()
		case "x-max-length-bytes":
			q.bytes, _ = f.Integer()
		case "x-overflow":
			q.overflow = string(f.Value)
		}
	}
}

// exceeds reports whether adding that many ready messages and bytes would exceed the queue's
// limits.
func (q *modelQueue) exceeds(messages, size int) bool {
	for _, x := range q.live {
		if !x.claimed {
			messages, size = messages+1, size+len(x.Body)
		}
	}
	for _, x := range q.dying {
		if q.keep {
			messages, size = messages+1, size+len(x.Body)
		}
	}
	return q.length >= 0 && messages > int(q.length) || q.bytes >= 0 && size > int(q.bytes)
}

func (q *modelQueue) hasCapacity(messages, size int) bool {
	if q.length < 0 && q.bytes < 0 || q.overflow == "" || q.overflow == "drop-head" || int(q.pendingClaims) >= messages {
		return true
	}
	return !q.exceeds(messages-int(q.pendingClaims), size)
}

// enforceLimits drops the oldest ready messages until the queue is within its limits.
func (m *model) enforceLimits(q *modelQueue) {
	for (q.overflow == "" || q.overflow == "drop-head") && q.exceeds(-q.surplus, -q.surplusBytes) {
		first, lowest := uint64(0), 256
		for i := range q.live {
			if x := &q.live[i]; !x.claimed && q.level(x) < lowest {
				first, lowest = x.Sequence, q.level(x)
			}
		}
		q.kill(MaxLength, func(x *modelMessage) bool { return x.Sequence == first })
		m.counters.droppedMaxLength++
	}
}

// queuesAccept reports whether all queues have capacity for a transaction's publishes.
func (m *model) queuesAccept(c *Transaction) bool {
	messages, size := map[*modelQueue]int{}, map[*modelQueue]int{}
	for _, o := range c.Operations {
		p, ok := o.(*Publish)
		if !ok {
			continue
		}
		if first, _ := m.history(p); first != nil {
			continue
		}
		body := len(p.Body)
		if p.Upload != 0 {
			body = len(m.uploads[modelUpload{p.Session, p.Upload}])
		}
		e := m.exchange(m.vhost(p.Vhost), p.Exchange)
		if e.window.has(p, m.clock) {
			continue
		}
		for q := range m.routeFrom(e, p, fromPublisher).reached {
			if m.staysDuplicate(q, p, hasSettles(c)) {
				continue
			}
			messages[q], size[q] = messages[q]+1, size[q]+body
			if m.featureLevel >= 1 && messages[q] <= int(q.pendingClaims) {
				size[q] = 0
			}
			if !q.hasCapacity(messages[q], size[q]) {
				return false
			}
		}
	}
	return true
}

func (m *model) dropTransactionUploads(c *Transaction) {
	for _, o := range c.Operations {
		if p, ok := o.(*Publish); ok {
			m.dropUpload(modelUpload{p.Session, p.Upload})
		}
	}
}

func (m *model) claim(c *Claim) Result {
	q := m.queueByNumber(c.Queue)
	if q == nil {
		return Result{}
	}
	n := uint64(0)
	for i := range q.live {
		if x := &q.live[i]; !x.claimed && inRuns(c.Runs, x.Sequence) {
			x.claimed = true
			n++
		}
	}
	next := slices.Clone(q.live)
	slices.SortStableFunc(next, func(a, b modelMessage) int { return cmp.Compare(q.level(&b), q.level(&a)) })
	available := uint64(0)
	for _, x := range next {
		if at := slices.IndexFunc(q.live, func(y modelMessage) bool { return y.Sequence == x.Sequence }); available < c.More && x.Sequence >= c.From &&
			!q.live[at].claimed && x.NotBefore <= m.clock && (q.expiry(&x) <= 0 || q.expiry(&x) > m.clock) {
			q.live[at].claimed = true
			available++
		}
	}
	n += available
	q.pendingClaims += c.More - available
	if c.Less > 0 {
		n = min(c.Less, q.pendingClaims)
		q.pendingClaims -= n
	}
	return Result{Messages: n}
}

func (d drawer) claim() *Claim {
	switch drawOf(d, "claim", 0, 0, 1, 2) {
	case 1:
		return &Claim{Queue: d.queue(), More: rapid.Uint64Range(0, 4).Draw(d.T, "more"), From: drawOf[uint64](d, "from", 0, 3, 1000)}
	case 2:
		return &Claim{Queue: d.queue(), Less: rapid.Uint64Range(1, 4).Draw(d.T, "less")}
	}
	return &Claim{Queue: d.queue(), Runs: d.runs()}
}

// checkLimits checks that a drop-head queue is within its limits, and that the queue's index of
// messages reserved for delivery is consistent.
func checkLimits(t *rapid.T, q *queue) {
	if q.rules.Overflow == arguments.DropHead && q.mustDrop() {
		count, size := q.ready()
		t.Fatalf("queue '%s' has %d ready messages of %d bytes, which exceeds %+v", q.name, count, size, q.rules.Limits)
	}
	if err := q.messages.VerifyClaims(); err != nil {
		t.Fatalf("queue '%s': %v", q.name, err)
	}
}
