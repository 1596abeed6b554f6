package broker

import (
	"errors"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Reply codes that the broker adds to those of the state machine.
const (
	NotLeader      fsm.Code = proposer.NotLeader      // the request was not written; send it to the leader
	NoLeader       fsm.Code = 601                     // no leader is known or ready; retry later
	LeadershipLost fsm.Code = proposer.LeadershipLost // the request's outcome is unknown
	Overloaded     fsm.Code = 603                     // the node is at its connection limit, or is restoring
)

// Error is a refused request. Its fields Code and Message are the reply code and text that the client
// receives.
type Error = failure.Error

func errorf(code fsm.Code, format string, args ...any) *Error {
	return failure.Errorf(code, format, args...)
}

func resultError(r fsm.Result) error { return failure.Of(r) }

// AsError returns the *Error in err's chain. Any other error becomes an InternalError.
func AsError(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	return errorf(fsm.InternalError, "INTERNAL_ERROR - %v", err)
}
