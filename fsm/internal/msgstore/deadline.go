package msgstore

import "math"

// NextDue returns a time before which no delayed message is due, or 0 if there is none.
func (q *Queue) NextDue() int64 {
	if q.schedule == nil || len(*q.schedule) == 0 {
		return 0
	}
	return (*q.schedule)[0].at
}

// NextExpiryAfter is like NextExpiry, but ignores the messages that have expired at time now. Its
// result is 0 or later than now.
func (q *Queue) NextExpiryAfter(now int64) (next int64) {
	consider := func(at int64) (later bool) {
		if at = max(at, -at); at > now && (next == 0 || at < next) {
			next = at
		}
		return at > now
	}
	due := q.expiring.read()
	for d, ok := due.next(math.MaxInt64); ok && !consider(d.at); d, ok = due.next(math.MaxInt64) {
		if c := q.chunkOf(d); c != nil {
			for i := c.live.from(0); i >= 0; i = c.after(i) {
				consider(c.expiresAt(i))
			}
		}
	}
	for r := range q.ttlRuns {
		for _, at := range q.underTTL(r) {
			if consider(at) {
				break
			}
		}
	}
	return next
}
