package fsm

// Claim says, of a queue whose length is limited, what consumers are about to get (rule 3): a claimed message is none of
// the ready ones, which alone the limits count, and neither a publish nor an operator takes it away. The delivery leaves
// when this is applied. Settling a message ends its claim, and so does a new leadership.
//
// The messages in Runs are claimed, those that are not live any more or claimed already passed over; Result.Messages is
// how many were. More is for consumers that wait: so many messages more are claimed, first those that are there from the
// sequence From on and could be delivered now, in the order in which a queue gives them, and the others as they come, until
// a later Less takes that back; then Result.Messages is how many of them had not come. So what comes while the command is on its
// way takes none of the room that the limits leave. Runs, More and Less take effect in that order.
type Claim struct {
	Queue      uint64
	Runs       []Run
	More, Less uint64
	From       uint64
}

// MaxAwaited bounds the messages of a queue that are to be claimed as they come.
const MaxAwaited = 1 << 20

func (Claim) opcode() Opcode { return OpClaim }

func (c Claim) appendTo(b []byte) []byte {
	b = appendRuns(appendUint(appendArray(b, 5), c.Queue), ascending(c.Runs))
	return appendUint(appendUint(appendUint(b, c.More), c.Less), c.From)
}

func (d *decoder) decodeClaim() *Claim {
	d.want(5)
	return &Claim{Queue: d.uint(), Runs: d.runs(nil), More: d.uint(), Less: d.uint(), From: d.uint()}
}

func (s *state) applyClaim(c *Claim) Result {
	q := s.queues[c.Queue]
	if q == nil {
		return Result{}
	}
	s.touch(q)
	var n uint64
	for _, r := range c.Runs {
		for at, ok := q.messages.next(r.From); ok && at <= r.To; at, ok = q.messages.next(at + 1) {
			if q.messages.claim(at) {
				n++
			}
		}
	}
	there := q.claimNow(c.From, c.More, s.clock)
	n += there
	q.awaited += min(c.More-there, MaxAwaited-q.awaited)
	if c.Less > 0 {
		n = min(c.Less, q.awaited)
		q.awaited -= n
	}
	return Result{Messages: n}
}

// claimNow claims up to a number of the messages from a sequence on that can be delivered at a batch clock value, the
// highest level first and in it the oldest, and returns how many.
func (q *queue) claimNow(from, most uint64, now int64) (n uint64) {
	if most == 0 || from > q.messages.last {
		return 0
	}
	m := &q.messages
	var room [256]uint8
	for _, code := range m.codes(q.rules.plain, room[:0]) {
		first, ok := m.firstReady(code) // skips the claimed messages in front
		if !ok {
			continue
		}
		for at, ok := m.nextIn(code, max(from, first)); ok && n < most; at, ok = m.nextIn(code, at+1) {
			where, position, _ := m.at(at)
			c := m.chunks[where]
			if e := m.expiry(c, position); (e <= 0 || e > now) && c.notBefore(position) <= now && m.claim(at) {
				n++
			}
		}
	}
	return n
}

// claimNext claims a message that has just arrived or been requeued if a consumer waits for it.
func (q *queue) claimNext(sequence uint64) {
	if q.awaited > 0 {
		q.awaited--
		q.messages.claim(sequence)
	}
}
