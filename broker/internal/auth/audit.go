package auth

import (
	"log/slog"

	"github.com/warrenmq/warren/cluster/ratelog"
)

// Lines per ratelog.Interval for events that a client can cause without any right. The next line
// counts those that were left out.
const (
	maxRefusalLines   = 500
	maxUncheckedLines = 10 // logins that were not checked
)

// maxLoggedBytes bounds client-supplied text in a line.
const maxLoggedBytes = 255

// Audit writes the audit log: the lines of the node's log that have the attribute "audit". Safe for
// concurrent use.
type Audit struct {
	log                        *slog.Logger
	logins, unchecked, actions ratelog.Limiter
}

// NewAudit returns an Audit that writes to log.
func NewAudit(log *slog.Logger) *Audit {
	return &Audit{log: log, logins: ratelog.Limiter{Burst: maxRefusalLines},
		unchecked: ratelog.Limiter{Burst: maxUncheckedLines}, actions: ratelog.Limiter{Burst: maxRefusalLines}}
}

// Actor identifies the client behind an action.
type Actor struct{ User, Peer, Protocol string }

// Action logs an administrative action, such as "user.delete", and its result. details must not
// contain secrets.
func (a *Audit) Action(action string, by Actor, err error, details ...slog.Attr) {
	args := []any{"audit", action, "user", by.User, "peer", by.Peer, "protocol", by.Protocol}
	for _, d := range details {
		if d.Value.Kind() == slog.KindString {
			d.Value = slog.StringValue(clip(d.Value.String()))
		}
		args = append(args, d)
	}
	if err != nil {
		a.actions.Warn(a.log, "administrative action failed", append(args, "error", clip(err.Error()))...)
		return
	}
	a.log.Info("administrative action", args...)
}

func (a *Audit) loginFailed(l Login, err *LoginError) {
	limiter := &a.logins
	if err.Outcome != Refused {
		limiter = &a.unchecked
	}
	limiter.Warn(a.log, "login refused", "audit", "login", "user", l.ClaimedUser(), "peer", l.Peer,
		"protocol", l.Protocol, "reason", err.reason)
}

func clip(s string) string { return s[:min(len(s), maxLoggedBytes)] }

// Refusal logs that a client which has logged in was refused a vhost or a new token.
func (a *Audit) Refusal(by Actor, err error) {
	a.logins.Warn(a.log, "login refused", "audit", "login", "user", by.User, "peer", by.Peer,
		"protocol", by.Protocol, "reason", clip(err.Error()))
}
