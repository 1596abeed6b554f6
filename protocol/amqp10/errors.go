package amqp10

import (
	"fmt"
	"strings"
)

// Condition is the symbolic cause of an Error.
type Condition string

// The standard's conditions that Warren uses.
const (
	InternalError         Condition = "amqp:internal-error"
	NotFound              Condition = "amqp:not-found"
	UnauthorizedAccess    Condition = "amqp:unauthorized-access"
	DecodeError           Condition = "amqp:decode-error"
	ResourceLimitExceeded Condition = "amqp:resource-limit-exceeded"
	NotAllowed            Condition = "amqp:not-allowed"
	InvalidField          Condition = "amqp:invalid-field"
	NotImplemented        Condition = "amqp:not-implemented"
	ResourceLocked        Condition = "amqp:resource-locked"
	PreconditionFailed    Condition = "amqp:precondition-failed"
	ResourceDeleted       Condition = "amqp:resource-deleted"
	IllegalState          Condition = "amqp:illegal-state"
	FrameSizeTooSmall     Condition = "amqp:frame-size-too-small"
	ConnectionForced      Condition = "amqp:connection:forced"
	FramingError          Condition = "amqp:connection:framing-error"
	HandleInUse           Condition = "amqp:session:handle-in-use"
	UnattachedHandle      Condition = "amqp:session:unattached-handle"
	TransferLimitExceeded Condition = "amqp:link:transfer-limit-exceeded"
	MessageSizeExceeded   Condition = "amqp:link:message-size-exceeded"
	UnknownTransaction    Condition = "amqp:transaction:unknown-id"
	TransactionRollback   Condition = "amqp:transaction:rollback"
)

// maxDescription keeps a frame with an error within MinFrameSize.
const maxDescription = 360

// Error is the standard's error type.
type Error struct {
	Condition   Condition
	Description string
}

// Errorf returns an error whose description is valid UTF-8, and fits in any frame.
func Errorf(c Condition, format string, args ...any) *Error {
	text := fmt.Sprintf(format, args...)
	if len(text) > maxDescription { // the cause often follows a long name
		text = text[:maxDescription/2-3] + "..." + text[len(text)-maxDescription/2:]
	}
	return &Error{c, strings.ToValidUTF8(text, "?")}
}

func (e *Error) Error() string { return string(e.Condition) + ": " + e.Description }
