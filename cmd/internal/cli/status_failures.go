package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// errLoginUnchecked means that a node shows no status because it cannot tell whether the login is
// valid. After a restart, a node knows the current users only once it has found a leader.
var errLoginUnchecked = errors.New("cannot check the login without a leader")

// loginUncheckedRemedy is the next step after errLoginUnchecked.
const loginUncheckedRemedy = "check each node with warren health, which needs no login; start the stopped nodes, " +
	"or restore the network, until a majority is connected; if the data of a majority is lost for good, " +
	"stop a surviving node and run warren recover on it"

// saysLoginUnchecked reports whether a node's refusal, over HTTP or the native protocol, stands for
// errLoginUnchecked. The beginning of that text is protocol.
func saysLoginUnchecked(refusal string) bool {
	return strings.HasPrefix(strings.TrimPrefix(refusal, "NO_LEADER - "), "this node cannot check the login ")
}

func loginUnchecked(address string) error {
	return fmt.Errorf("%s is running, but %w", address, errLoginUnchecked)
}

// explainStatus is like explainDial for a failed request for one node's status. It names the node.
func (t *target) explainStatus(address string, err error) error {
	switch {
	case err == nil:
		return nil
	case saysLoginUnchecked(brokerMessage(err)):
		return loginUnchecked(address)
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no response from %s", address)
	case strings.Contains(err.Error(), address):
		return t.explainDial(err)
	}
	return fmt.Errorf("%s: %w", address, t.explainDial(err))
}

// joinFailures is like errors.Join, but keeps the text on one line.
func joinFailures(failures []error) (all error) {
	for _, err := range failures {
		if all == nil {
			all = err
		} else if err != nil {
			all = fmt.Errorf("%w; %w", all, err)
		}
	}
	return all
}
