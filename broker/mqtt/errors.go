package mqtt

import (
	"errors"
	"os"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt"
)

var errDisconnected = errors.New("the client has sent DISCONNECT")

// reasons translates the broker's refusals. It reports most limits as NotAllowed or PreconditionFailed.
var reasons = map[fsm.Code]mqtt.Reason{
	fsm.AccessRefused:      mqtt.NotAuthorized,
	fsm.QueueFull:          mqtt.QuotaExceeded,
	fsm.ContentTooLarge:    mqtt.QuotaExceeded,
	fsm.NotAllowed:         mqtt.QuotaExceeded,
	fsm.PreconditionFailed: mqtt.QuotaExceeded,
	broker.Overloaded:      mqtt.QuotaExceeded,
}

// errorOf returns what to tell the client about an error, or nil if that is none or the socket's.
func errorOf(err error) *mqtt.Error {
	if e, ok := errors.AsType[*auth.LoginError](err); ok {
		return mqtt.Errorf(mqtt.BadCredentials, "%v", e)
	}
	if e, ok := errors.AsType[*broker.Error](err); ok {
		if e.Code == fsm.NotAllowed && strings.HasSuffix(e.Message, fsm.LostMQTTSession) { // ahead of the session's end
			return mqtt.Errorf(mqtt.SessionTakenOver, fsm.LostMQTTSession)
		}
		return mqtt.Errorf(max(reasons[e.Code], mqtt.UnspecifiedError), "%s", e.Message)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return mqtt.Errorf(mqtt.KeepAliveTimeout, "the client sent no packet in time")
	}
	e, _ := errors.AsType[*mqtt.Error](err)
	return e
}

// invalidMessage converts an error of Channel.Check. Its PreconditionFailed is about the message and not
// about a limit, so a client must not take it for a quota and try again.
func invalidMessage(err error) error {
	if e, ok := errors.AsType[*broker.Error](err); ok && e.Code == fsm.PreconditionFailed {
		return mqtt.Errorf(mqtt.ImplementationError, "%s", e.Message)
	}
	return err
}

// openError reports a missing or forbidden vhost as bad credentials.
func openError(err error, vhost, user string) error {
	if missing, forbidden := frontend.VhostRefusal(err, user); missing || forbidden {
		return mqtt.Errorf(mqtt.BadCredentials, "vhost %.255q does not exist, or user %q has no access to it", vhost, user)
	}
	return err
}

func exceedsQuota(err error) bool {
	e := errorOf(err)
	return e != nil && e.Reason == mqtt.QuotaExceeded
}

// isTemporary reports whether the same CONNECT may succeed later, or on another node.
func isTemporary(err error) bool {
	if e, ok := errors.AsType[*auth.LoginError](err); ok {
		return e.Outcome != auth.Refused
	}
	return broker.AsError(err).Code >= broker.NotLeader
}
