package arguments

// maxRetryMultiplier is the maximum of x-delayed-retry-multiplier.
const maxRetryMultiplier = 1000

// Retry is the backoff applied before a requeued message is redelivered. The zero value means no
// delay.
type Retry struct {
	minimum, maximum int64 // ms; a maximum of 0 means MaxPeriod
	factor           int64 // exponential backoff factor; 0 means linear backoff
	onlyFailed       bool  // a Requeue has no backoff
}

// Retry reads RabbitMQ's delayed-retry arguments and Warren's x-delayed-retry-multiplier. The retry
// types "all" and "returned" are equivalent.
func (s *Settings) Retry() (r Retry) {
	kind, given := s.Text("x-delayed-retry-type")
	if given && kind == "disabled" {
		return r
	}
	r.onlyFailed = kind == "failed"
	r.minimum = min(max(s.Integer("x-delayed-retry-min"), 0), MaxPeriod)
	r.maximum = max(s.Integer("x-delayed-retry-max"), 0)
	r.factor = max(s.Integer("x-delayed-retry-multiplier"), 0)
	return r
}

// WaitAfter returns the delay in ms after a requeue, which the counts include.
func (r *Retry) WaitAfter(failed bool, failures, requeues uint32) int64 {
	switch {
	case !r.onlyFailed:
		return r.wait(int64(requeues))
	case failed:
		return r.wait(int64(failures))
	}
	return 0
}

// wait returns the delay in ms after a message's n-th requeue.
func (r *Retry) wait(n int64) int64 {
	limit := int64(MaxPeriod)
	if r.maximum > 0 {
		limit = min(limit, r.maximum)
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
