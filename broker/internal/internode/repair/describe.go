package repair

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/fsm"
)

const (
	maxNamed       = 3               // messages that Describe names
	explainTimeout = 5 * time.Second // how long Explain searches for corrupt messages
)

// Remedy tells an operator what to do about corrupt messages.
const Remedy = "check the disk; unless another node repairs the messages, " +
	"remove them with 'warren delete messages --corrupt --vhost VHOST'"

// Describe names the first corrupt messages of a machine. It returns "" if none is known.
func Describe(m *fsm.Machine) string {
	known := m.Corruption(maxNamed)
	var names []string
	for _, c := range known.First {
		format := "message %d of queue %q in vhost %q"
		if c.Queue.Delayed {
			format = "delayed message %d of exchange %q in vhost %q"
		} else if c.Queue.Trashed {
			format = "trashed message %d of queue %q in vhost %q"
		} else if c.Queue.Deferred {
			format = "scheduled or deferred message %d of queue %q in vhost %q"
		}
		names = append(names, fmt.Sprintf(format, c.Sequence, c.Queue.Name, c.Queue.Vhost))
	}
	if len(names) == 0 {
		return ""
	}
	if more := known.Messages - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return "messages are corrupt on disk: " + strings.Join(names, ", ")
}

// Explain adds the affected messages and the remedy to an error that corruption has caused.
func Explain(ctx context.Context, m *fsm.Machine, err error) error {
	if !fsm.Unreadable(err) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	_ = m.VerifyMessages(ctx, false) // Run completes the search
	what := cmp.Or(Describe(m), "messages are corrupt on disk, and 'warren doctor' will name them")
	return fmt.Errorf("%s; %s (%w)", what, Remedy, err)
}
