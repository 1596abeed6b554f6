package broker

import "context"

// lockWithBudget acquires mu once the client's output buffer is not full and the next message fits
// in the output budget. It returns the reserved bytes, which the caller must release.
func (v *view) lockWithBudget(ctx context.Context, r Receiver) (reserved int, err error) {
	for {
		v.mu.Lock()
		if size := v.nextSize(); !r.Full() && v.leadership.broker.outgoing.Reserve(size) {
			return size, nil
		}
		v.mu.Unlock()
		if err := v.leadership.waitInTurn(ctx); err != nil {
			return 0, err
		}
	}
}

// nextSize returns the known or estimated body size of the next message, or 0 if there is none. The
// caller holds mu.
func (v *view) nextSize() int {
	switch {
	case v.groups != nil && v.groups.aside > 0: // the next message may be one that was set aside
		return v.lastSize
	case v.levels == nil:
		return v.nextSizeIn(&v.reader, 0)
	}
	for known := true; ; known = false { // Try the cached priority levels first; they are usually still current.
		for _, l := range v.levels.levels {
			if size := v.nextSizeIn(v.readerOf(l.Code), l.Code); size > 0 {
				return size
			}
		}
		if !known {
			return 0
		}
		v.levels.levels = v.leadership.broker.machine.Levels(v.queue.Number, v.levels.levels[:0])
	}
}

// nextSizeIn is nextSize for one priority level.
func (v *view) nextSizeIn(r *reader, code uint8) int {
	from := r.cursor
	if len(r.ahead) > 0 {
		from = r.ahead[0].Sequence
	}
	if len(r.requeued) > 0 && r.requeued[0] < from {
		from = r.requeued[0]
	} else if len(r.ahead) > 0 {
		return len(r.ahead[0].Body)
	}
	return v.leadership.broker.machine.NextSize(v.queue.Number, code, from)
}
