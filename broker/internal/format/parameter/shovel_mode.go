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
// one. If the definition needs dest-unroutable and lacks it, it gets the mode of the shovel that it
// replaces, or else the cluster's default. An invalid definition is returned unchanged.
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
	mode := spec.Wait
	if before, err := spec.Parse(stored); err == nil && before.MovesToExchange() {
		mode = before.Destination.Unroutable
	} else if c.HasRabbitMQDefaults() {
		mode = ""
	}
	if mode == "" {
		return value, nil
	}
	return spec.WithUnroutable(value, mode), nil
}

// WithoutDefaultShovelMode returns a stored definition for an export. It omits the mode that a new shovel
// gets in a cluster with Warren's defaults, because RabbitMQ refuses the key.
func WithoutDefaultShovelMode(stored string) string {
	if s, err := spec.Parse(stored); err == nil && s.MovesToExchange() && s.Destination.Unroutable == spec.Wait {
		return spec.WithUnroutable(stored, "")
	}
	return stored
}
