package client

import (
	"context"
	"sync"
)

// handlerContext is the context of one handler at a time. It serves the next one unless it has ended,
// because a handler may leave goroutines behind that use it. The zero value has not been used.
type handlerContext struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// renewed returns a context that has not ended, unless parent has.
func (h handlerContext) renewed(parent context.Context) handlerContext {
	if h.ctx == nil || h.ctx.Err() != nil {
		h.ctx, h.cancel = context.WithCancelCause(parent)
	}
	return h
}

// job is a delivery that Handle has passed to a handler. The connection's mu guards its fields.
type job struct {
	delivery *Delivery
	cancel   context.CancelCauseFunc // nil once the handler has returned
	awaited  *sync.WaitGroup         // counts the job until it ends or is lost; nil afterwards
}

// startJob returns the job for a delivery, or nil if the connection has lost that already. The caller
// must call returned and end.
func startJob(d *Delivery, cancel context.CancelCauseFunc, awaited *sync.WaitGroup) *job {
	j := &job{delivery: d, cancel: cancel, awaited: awaited}
	d.ch.conn.mu.Lock()
	defer d.ch.conn.mu.Unlock()
	if !d.once {
		e := d.ch.held.find(d.DeliveryTag)
		if e == nil || d.epoch < d.ch.since {
			return nil
		}
		e.job = j
	}
	awaited.Add(1)
	return j
}

// lose ends the handler's context, unless the handler has returned or settled the delivery. j may be
// nil. The caller holds the connection's mu.
func (j *job) lose(cause error) {
	if j != nil && j.cancel != nil && !j.delivery.decided {
		j.cancel(cause)
		j.stopCounting()
	}
}

// returned frees the handler's context for another job.
func (j *job) returned() {
	j.delivery.ch.conn.mu.Lock()
	defer j.delivery.ch.conn.mu.Unlock()
	j.cancel = nil
}

// end follows the settlement. After returned, nothing else changes the job, so it needs no lock.
func (j *job) end() { j.stopCounting() }

func (j *job) stopCounting() {
	if j.awaited != nil {
		j.awaited.Done()
		j.awaited = nil
	}
}
