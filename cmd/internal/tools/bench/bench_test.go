package bench

import (
	"context"
	"slices"
	"testing"
	"time"
)

// interruptedDeclare is a Protocol whose run is interrupted while it declares the queues.
type interruptedDeclare struct {
	Protocol
	interrupt         context.CancelFunc
	declared, deleted []string
}

func (p *interruptedDeclare) Declare(ctx context.Context, t Topology) error {
	p.declared = t.Queues
	p.interrupt()
	return ctx.Err()
}

func (p *interruptedDeclare) Delete(ctx context.Context, t Topology) error {
	if ctx.Err() == nil {
		p.deleted = t.Queues
	}
	return ctx.Err()
}

func TestInterruptedSetupDeletesItsQueues(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	p := &interruptedDeclare{interrupt: cancel}
	if _, err := Run(ctx, Options{Load: lightBeside(nil), Duration: time.Second, Timeout: time.Minute, Protocol: p}); err == nil {
		t.Error("the interrupted run succeeded")
	}
	if len(p.declared) == 0 || !slices.Equal(p.deleted, p.declared) {
		t.Errorf("deleted %d of %d queues", len(p.deleted), len(p.declared))
	}
}
