package parameter

import (
	"fmt"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

// Cluster is the state that decides a shovel's mode for unroutable messages.
type Cluster interface {
	FeatureLevel() uint16
	HasRabbitMQDefaults() bool
}

// WithShovelMode returns the definition to store for a shovel that replaces stored, which is "" for a new
// one. If the definition needs dest-unroutable and lacks it, it gets the default that the replaced shovel
// had, or else the cluster's. An invalid definition is returned unchanged.
func WithShovelMode(value, stored string, c Cluster) (string, error) {
	s, err := spec.Parse(value)
	if err != nil {
		return value, nil
	}
	given := s.Destination.Unroutable != ""
	if level := c.FeatureLevel(); level < fsm.LevelFullTrash { // an older leader would refuse to run the shovel
		if given {
			err = unsupported{fmt.Errorf("dest-unroutable needs feature level %d, but the cluster is at level %d: "+
				"upgrade every node and unset --max-feature-level", fsm.LevelFullTrash, level)}
		}
		return value, err
	}
	if given || !s.MovesToExchange() {
		return value, nil
	}
	waits := !c.HasRabbitMQDefaults()
	if before, err := spec.Parse(stored); err == nil && before.MovesToExchange() {
		if mode := before.Destination.Unroutable; mode == "" || mode == spec.WaitByDefault {
			waits = mode.Waits()
		}
	}
	if waits {
		value = spec.WithDefaultMode(value)
	}
	return value, nil
}
