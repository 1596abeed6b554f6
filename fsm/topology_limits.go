package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
)

// checkQueueLimits refuses a new queue that would exceed a limit of the vhost.
func (v *vhost) checkQueueLimits(name string, arguments []byte) Result {
	if !v.limits.allows(limitQueues, uint64(len(v.queues)-v.usage.qos0Queues)+1) {
		return refuse(PreconditionFailed, "cannot declare queue '%s': queue limit in vhost '%s' (%d) is reached", name,
			v.name, v.limits.value(limitQueues))
	}
	return v.checkTopologyBytes("declare queue", name, footprint.Queue(name, arguments).Bytes())
}

func (v *vhost) checkExchangeLimits(name string, arguments []byte) Result {
	if !v.limits.allows(limitExchanges, uint64(v.usage.exchanges)+1) {
		return v.exceeds(limitExchanges, "declare exchange", name)
	}
	return v.checkTopologyBytes("declare exchange", name, footprint.Exchange(name, arguments).Bytes())
}

func (v *vhost) checkBindingLimits(b *binding) Result {
	if !v.limits.allows(limitBindings, uint64(len(v.bindings))+1) {
		return v.exceeds(limitBindings, "bind to exchange", b.source.name)
	}
	return v.checkTopologyBytes("bind to exchange", b.source.name, b.size().Bytes())
}

// checkPolicyLimits never refuses an operator policy, nor one that is no larger than the one that it
// replaces. before may be nil.
func (v *vhost) checkPolicyLimits(before, after *policy.Policy) Result {
	more := after.Size().Bytes()
	if before != nil {
		more -= min(more, before.Size().Bytes())
	}
	if more == 0 || after.IsOperator() {
		return Result{}
	}
	return v.checkTopologyBytes("set policy", after.Info().Name, more)
}

// checkCursorLimits refuses a cursor that does not exist yet and would exceed a limit.
func (q *queue) checkCursorLimits(name string) Result {
	if _, exists := q.stream.cursors[name]; exists {
		return Result{}
	}
	if len(q.stream.cursors) >= MaxCursors {
		return refuse(PreconditionFailed, "cannot create cursor '%s': stream '%s' in vhost '%s' has reached the "+
			"limit of %d cursors", name, q.name, q.vhost.name, MaxCursors)
	}
	return q.vhost.checkTopologyBytes("create cursor", name, footprint.Cursor(name).Bytes())
}

func (v *vhost) checkTopologyBytes(action, name string, more uint64) Result {
	if !v.limits.allows(limitTopologyBytes, v.usage.topology.Bytes+more) {
		return v.exceeds(limitTopologyBytes, action, name)
	}
	return Result{}
}

func (v *vhost) exceeds(k limitKind, action, name string) Result {
	return refuse(PreconditionFailed, "cannot %s '%s': vhost '%s' would exceed its %s (%d); delete unused objects "+
		"or raise the limit", action, name, v.name, limitTable[k].name, v.limits.value(k))
}
