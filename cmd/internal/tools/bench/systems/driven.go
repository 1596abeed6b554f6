package systems

import (
	"context"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/driver"
)

// With returns a system whose AMQP 0-9-1 publishers and consumers are replaced by those of d. It
// returns s if d is nil.
func (s System) With(d *driver.Driver) System {
	if d == nil {
		return s
	}
	return System{Name: strings.TrimSuffix(s.Name, "-amqp") + "-" + d.Name, Delays: s.Delays, start: func(ctx context.Context, delays Delays) (*Cluster, error) {
		c, err := s.start(ctx, delays)
		if err == nil {
			c.Protocol = bench.Driven{AMQP: c.Protocol.(*bench.AMQP), Driver: d}
		}
		return c, err
	}}
}
