package parameters

import (
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// From feature.ParameterShares on, each vhost can always have this many parameters, and so can the
// global ones. All further parameters share the rest of Max, and positions do not count. Whatever
// fitted before still fits, in any order of creation.
const reserved = 64

// counts is derived from Table.values.
type counts struct {
	byVhost map[uint64]vhostCount
	shared  int // parameters beyond those reserved for their vhost
}

type vhostCount struct{ all, shovels, upstreams int } // shovels includes upstreams

func (k Key) countsAsShovel() bool {
	return k.Component == Shovel || k.Component == Upstream
}

func (p *counts) add(key Key, change int) {
	if key.isPosition() {
		return
	}
	if p.byVhost == nil {
		p.byVhost = map[uint64]vhostCount{}
	}
	n := p.byVhost[key.Vhost]
	p.shared += max(n.all+change, reserved) - max(n.all, reserved)
	n.all += change
	if key.countsAsShovel() {
		n.shovels += change
	}
	if key.Component == Upstream {
		n.upstreams += change
	}
	p.byVhost[key.Vhost] = n
	if n.all == 0 {
		delete(p.byVhost, key.Vhost)
	}
}

// checkLimits refuses a new parameter that exceeds a limit of its vhost or of the cluster.
func (t *Table) checkLimits(key Key) command.Result {
	n := t.counts.byVhost[key.Vhost]
	if key.countsAsShovel() {
		if limit := t.env.MaxShovels(key.Vhost); limit >= 0 && int64(n.shovels) >= limit {
			vhost, _ := t.env.VhostName(key.Vhost)
			return command.Invalid("cannot create %s '%s': vhost '%s' has reached its limit of %d "+
				"(max-shovels); delete one first", key.Component, key.Name, vhost, limit)
		}
	}
	full := len(t.values) >= Max
	if t.env.Level() >= feature.ParameterShares {
		full = n.all >= reserved && t.counts.shared >= Max-reserved
	}
	if full {
		return command.Invalid("cannot create parameter '%s': the cluster has reached the "+
			"limit of %d parameters; delete one first", key.Name, Max)
	}
	return command.Result{}
}

// Upstreams returns the number of federation upstreams in a vhost.
func (t *Table) Upstreams(vhost uint64) int { return t.counts.byVhost[vhost].upstreams }
