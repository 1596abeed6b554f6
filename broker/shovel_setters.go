package broker

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

// maxAuditedShovels limits the shovels that the audit log names for one change.
const maxAuditedShovels = 100

// withSetter returns a command that sets a parameter and, for a shovel or an upstream, records who sets it.
func (l *leadership) withSetter(v fsm.VhostInfo, p fsm.PutParameter, id *auth.Identity, checked []uint64) fsm.Command {
	c := fsm.PutShovel{Vhost: p.Vhost, Name: p.Name, Value: p.Value, Checked: checked}
	switch {
	case !spec.HasURIs(p.Component) || id == nil || id.IsEmbedded() || l.machine.CheckFeatureLevel(c).Code != fsm.OK:
		return p
	case id.IsAnonymous():
		c.SetterKind = fsm.SetByAnonymous
	case id.IsToken():
		c.SetterKind, c.Setter = fsm.SetByToken, id.Name
	case auth.HasToken(id) && !l.maySet(id.Name, fsm.ParameterInfo{Vhost: v, Component: p.Component, Value: p.Value}):
		// The stored user needs a tag of the token, so only its deletion can be checked later.
		c.SetterKind, c.Setter = fsm.SetByToken, id.Name
		if l.machine.FeatureLevel() >= fsm.LevelTokenSetters {
			c.SetterNumber = auth.StoredNumber(id)
		}
	default:
		c.SetterKind, c.Setter, c.SetterNumber = fsm.SetByUser, id.Name, auth.StoredNumber(id)
	}
	if p.Component == spec.UpstreamComponent {
		return fsm.PutUpstream(c)
	}
	return c
}

// maySet reports whether the named stored or default user could set a shovel or an upstream now.
func (l *leadership) maySet(name string, p fsm.ParameterInfo) bool {
	id := auth.Current(l.control.users, name)
	user, err := l.control.users.Resolve(id)
	setter := permit.New(&l.permits, permit.Client{Actor: auth.Actor{User: name}, Vhost: p.Vhost, Operator: true})
	return err == nil && user.Is(auth.Policymaker) && setter.Grant(id, user) == nil &&
		setter.ParameterValue(p.Component, p.Value, "") == nil
}

// Revocation returns why the stored user who set a listed shovel could not set it now, or "". The rights
// of a token, an anonymous client or a former default user cannot be checked again.
func (w ParameterWatch) Revocation(p *fsm.ShovelInfo) string {
	deleted := p.SetterDeleted
	if !deleted && p.SetterKind == fsm.SetByUser && !w.leadership.maySet(p.Setter, p.ParameterInfo) {
		if _, stored := w.machine.User(p.Setter); stored {
			return fmt.Sprintf("user %q, who set it, has lost the access that it needs", p.Setter)
		}
		// The user was either deleted after p was listed, or never stored.
		current, _ := w.Shovel(&p.ParameterInfo)
		deleted = current.SetterDeleted
	}
	if deleted {
		return fmt.Sprintf("user %q, who set it, was deleted", p.Setter)
	}
	return ""
}

// StopsRevoked reports whether a Revocation stops its shovel. The watch must not be the zero value.
func (w ParameterWatch) StopsRevoked() bool { return !w.leadership.control.keepRevokedShovels }

// ShovelRow names a shovel that a user has set, or that runs as that user.
type ShovelRow struct {
	Vhost, Name string
	Warning     string // a sentence with both names; "" unless a user or vhost is deleted, or access is lost
}

// ShovelsOf returns the rows of a user, or those of all shovels for "". It includes the federation
// upstreams that have a warning.
func (w ParameterWatch) ShovelsOf(user string) (rows []ShovelRow) {
	if w.leadership == nil {
		return nil
	}
	for _, p := range append(w.machine.Shovels(user), w.machine.Upstreams(user)...) {
		row, cause, effect := ShovelRow{Vhost: p.Vhost.Name, Name: p.Name}, w.Revocation(&p), "keeps running"
		switch {
		case len(p.DeletedUsers) > 0:
			cause, effect = fmt.Sprintf("user %q was deleted", p.DeletedUsers[0]), "can no longer log in"
		case cause != "" && w.StopsRevoked():
			effect = "is stopped"
		case len(p.DeletedVhosts) > 0:
			effect = "is stopped unless it has another URI"
		}
		for _, name := range p.DeletedVhosts {
			cause = strings.TrimSuffix(fmt.Sprintf("vhost %q was deleted; %s", name, cause), "; ")
		}
		if cause != "" {
			row.Warning = fmt.Sprintf("%s %q in vhost %q %s: %s; delete the %[1]s or set it again as a user who has access",
				p.Component, p.Name, p.Vhost.Name, effect, cause)
		}
		if cause != "" || p.Component == spec.Component {
			rows = append(rows, row)
		}
	}
	return rows
}

// ShovelsOf is ParameterWatch.ShovelsOf for an administrator.
func (s *Session) ShovelsOf(ctx context.Context, user string) ([]ShovelRow, error) {
	if err := s.beginListing(ctx); err != nil {
		return nil, err
	}
	return s.leadership.watch().ShovelsOf(user), nil
}

// auditRevocations precedes a change of a user, or of any user for "". The function that it returns
// follows the change, and logs and returns the rows that have a new warning.
func (l *leadership) auditRevocations(user string, by auth.Actor) func() []ShovelRow {
	before := map[ShovelRow]bool{}
	for _, row := range l.watch().ShovelsOf(user) {
		before[row] = true
	}
	return func() []ShovelRow {
		rows := slices.DeleteFunc(l.watch().ShovelsOf(user), func(r ShovelRow) bool { return r.Warning == "" || before[r] })
		for _, row := range rows[:min(len(rows), maxAuditedShovels)] {
			l.control.audit.Action("shovel.revoke", by, nil, slog.String("vhost", row.Vhost), slog.String("name", row.Name),
				slog.String("warning", strings.ReplaceAll(row.Warning, `"`, "'")), slog.Int("shovels", len(rows)))
		}
		return rows
	}
}

// RevokedShovels returns the shovels whose user lost access through the last Apply.
func (i *Importer) RevokedShovels() []ShovelRow { return *i.revoked }
