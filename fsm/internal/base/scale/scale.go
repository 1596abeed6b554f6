// Package scale is the replicated factor by which a cluster's limits exceed their base values. The
// leader derives it from the nodes' memory, on which apply must not depend.
package scale

import (
	"math"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

// Factor is the percentage that is added to each limit. Snapshots encode it.
type Factor uint16

// Of returns the Factor that makes each limit a percentage of its base value, but at least 100.
func Of(percent uint64) Factor { return Factor(min(max(percent, 100), math.MaxUint16) - 100) }

// Percent is the inverse of Of.
func (f Factor) Percent() uint64 { return 100 + uint64(f) }

// Apply returns the limit that has the given base value.
func (f Factor) Apply(base uint64) uint64 { return base * f.Percent() / 100 }

// Sum returns the factor's part of the state hash, which is 0 for the base values.
func (f Factor) Sum() uint64 {
	if f == 0 {
		return 0
	}
	return digest.Mix(digest.SeedScale, uint64(f))
}

// Advice returns the end of a refusal at a scaled limit.
func Advice(level uint16) string {
	if level < feature.ScaledLimits {
		return ""
	}
	return "; the limit grows with the smallest --memory of the nodes, from 4GiB to 64GiB"
}
