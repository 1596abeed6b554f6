// Package failure defines the error with which the broker and its components refuse a request.
package failure

import (
	"fmt"

	"github.com/warrenmq/warren/fsm"
)

// Error is a refused request, with the reply code and text that the client receives. It is public as
// broker.Error.
type Error struct {
	Code    fsm.Code
	Message string
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an Error with a formatted text.
func Errorf(code fsm.Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// Of converts a failed result to an *Error. It returns nil for a successful one.
func Of(r fsm.Result) error {
	if r.Code == fsm.OK {
		return nil
	}
	return &Error{Code: r.Code, Message: r.Message}
}
