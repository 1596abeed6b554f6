package proposer

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/fsm"
)

// PreviewPolicy runs fsm.Machine.PreviewPolicy within the CPUs that matching may use.
func (p *Proposer) PreviewPolicy(ctx context.Context, vhost uint64, c fsm.Command) (fsm.PolicyEffects, error) {
	turn := p.tenantOf(vhost).previews
	if err := turn.Acquire(ctx, 1); err != nil {
		return fsm.PolicyEffects{}, err
	}
	defer turn.Release(1)
	cpu := p.matchers.begin(ctx)
	defer cpu.release()
	if err := cpu.renew(); err != nil {
		return fsm.PolicyEffects{}, err
	}
	effects, r := p.options.Machine.PreviewPolicy(vhost, c)
	return effects, failure.Of(r)
}
