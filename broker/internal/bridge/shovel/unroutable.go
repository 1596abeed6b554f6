package shovel

import (
	"fmt"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/spec"
)

// noRoute is errRefused for a message that has reached no queue, and must be sent again.
type noRoute struct{ route string }

func (e noRoute) Error() string { return "a message waits, because " + e.route }
func (e noRoute) Unwrap() error { return errRefused }

// describeUnrouted says where a message has found no queue. Names are quoted so that nodeinfo.HideNames
// finds them.
func describeUnrouted(m *message) string {
	return fmt.Sprintf("exchange %q routes the key %q to no queue", m.exchange, m.routingKey)
}

// confirm records that the destination has accepted the publish of a message. If that has reached no
// queue, confirm either marks the message as dropped, or leaves it unconfirmed and returns why.
func (m *message) confirm(to *spec.Destination, routed bool) error {
	switch {
	case routed || convert.IsCancellation(m.properties):
	case to.Queue != "":
		return fmt.Errorf("queue %q: %w", to.Queue, errNoQueue)
	case to.Unroutable.Waits():
		return noRoute{describeUnrouted(m)}
	default:
		m.dropped = true
	}
	m.confirmed = true
	return nil
}
