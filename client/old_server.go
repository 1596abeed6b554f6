package client

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/protocol/native"
)

// maxDisconnects is how often a server may disconnect after a request that older servers do not
// know, before the client stops resending it. Such a server responds first, but closing a socket
// with unread data can discard that response.
const maxDisconnects = 3

// errDisconnects is the result of a request that has reached maxDisconnects.
var errDisconnects = fmt.Errorf("%w: the server disconnected %d times without responding; "+
	"if it is too old for this request, upgrade the server", ErrOutcomeUnknown, maxDisconnects)

// upgradeError is the result of a request that the server does not know.
func upgradeError(request string) error {
	return &Error{Code: native.NotImplemented,
		Message: fmt.Sprintf("NOT_IMPLEMENTED - the server is too old for %q; upgrade the server", request)}
}

// interrupted returns the result of a call that is not resent after the end of l.
func (k *call) interrupted(l *link) error {
	if k.recent {
		return fmt.Errorf("%w: %w; if it is too old for this request, upgrade the server", ErrOutcomeUnknown, l.cause)
	}
	return fmt.Errorf("%w: %w", ErrOutcomeUnknown, l.cause)
}

// keepsDisconnecting counts the end of l against the call, and reports whether the call has reached
// maxDisconnects. A change of leader does not count. The caller holds the connection's mu.
func (k *call) keepsDisconnecting(l *link) bool {
	var redirected *notLeaderError
	var refused *Error
	if !k.recent || k.sentEpoch != l.epoch || errors.Is(l.cause, ErrClosed) ||
		errors.As(l.cause, &redirected) || errors.As(l.cause, &refused) {
		return false
	}
	k.disconnects++
	return k.disconnects >= maxDisconnects
}

// listRecent is like list, for a kind that older servers do not know.
func listRecent[T any, P interface {
	*T
	native.Row
}](ctx context.Context, c *Connection, kind, filter string) ([]T, error) {
	rows, err := list[T, P](ctx, c, kind, filter)
	if isUnknownKind(err) {
		return nil, upgradeError("list " + kind)
	}
	return rows, err
}

// isUnknownKind reports whether err is an older server's rejection of a list kind. The wording
// differs between releases, but always ends with the kinds that the server knows.
func isUnknownKind(err error) bool {
	refused, ok := errors.AsType[*Error](err)
	return ok && refused.Code == native.PreconditionFailed &&
		strings.HasSuffix(refused.Message, "operator policies and limits")
}
