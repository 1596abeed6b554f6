package fsm

// maxRetryMultiplier is the maximum of x-delayed-retry-multiplier.
const maxRetryMultiplier = 1000

// retry is the backoff applied before a requeued message is redelivered. The zero value means no
// delay.
type retry struct {
	minimum, limit int64 // ms; a maximum of 0 means maxPeriod
	factor         int64 // exponential backoff factor; 0 means linear backoff
}

// retry reads RabbitMQ's delayed-retry arguments and Warren's x-delayed-retry-multiplier. Warren
// counts every requeue as a failed delivery, so the types all, failed and returned are equivalent.
func (s *settings) retry() (r retry) {
	kind, given := s.text("x-delayed-retry-type")
	if given && kind == "disabled" {
		return r
	}
	r.minimum = min(max(s.integer("x-delayed-retry-min"), 0), maxPeriod)
	r.limit = max(s.integer("x-delayed-retry-max"), 0)
	r.factor = max(s.integer("x-delayed-retry-multiplier"), 0)
	return r
}

// wait returns the delay in ms after a message's n-th requeue.
func (r *retry) wait(n int64) int64 {
	limit := int64(maxPeriod)
	if r.limit > 0 {
		limit = min(limit, r.limit)
	}
	switch {
	case r.minimum <= 0 || n <= 0:
		return 0
	case r.factor == 0:
		return min(r.minimum*n, limit)
	}
	wait := r.minimum
	for ; n > 1 && r.factor > 1 && wait < limit; n-- {
		if wait > limit/r.factor {
			return limit
		}
		wait *= r.factor
	}
	return min(wait, limit)
}
