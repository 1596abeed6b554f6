package broker

import (
	"cmp"
	"context"
	"log/slog"
	"strings"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// importWindow is the number of an import's commands in flight. It bounds the time for which one
// log entry of an import delays other clients.
const importWindow = 512

// Importer reads and changes definitions in bulk, for an administrator. The tag is checked once, so
// an import that changes its own user still completes. An Importer ends with its leadership, and is
// not safe for concurrent use.
type Importer struct {
	leadership  *leadership
	machine     *fsm.Machine
	control     *accessControl
	turn        <-chan struct{} // Broker.importing; nil for the node itself
	submissions *proposer.Queue
	user        *auth.Principal // nil for the node itself
	identity    *auth.Identity  // likewise
	actor       auth.Actor
	revoked     *[]ShovelRow // a pointer keeps Importer comparable
}

func (l *leadership) newImporter(submissions *proposer.Queue) *Importer {
	return &Importer{leadership: l, machine: l.machine, control: l.control, submissions: submissions,
		revoked: new([]ShovelRow)}
}

// ImportAs waits until no other Importer is open and returns one, which the caller must close. It
// fails with AccessRefused unless the user is an administrator.
func (b *Broker) ImportAs(ctx context.Context, id *auth.Identity, client Client) (*Importer, error) {
	select {
	case b.importing <- struct{}{}:
	case <-ctx.Done():
		return nil, errorf(Overloaded, "OVERLOADED - another import of definitions is running; try again")
	}
	l, user, err := b.permitOnLeader(ctx, id, auth.Administrator)
	if err != nil {
		<-b.importing
		return nil, err
	}
	i := l.newImporter(l.proposer.NewQueue())
	i.turn, i.actor = b.importing, actorOf(id, client)
	if auth.IsAudited(id) {
		i.user, i.identity = user, id
		i.submissions.SetOwner(proposer.Owner{User: id.Name})
	}
	return i, nil
}

// Close lets the next Importer open.
func (i *Importer) Close() { <-i.turn }

// Draft returns a copy of the current definitions.
func (i *Importer) Draft() (fsm.Draft, error) { return i.machine.Draft() }

// Losses predicts what the changes in a draft would do to stored messages, in sentences.
func (i *Importer) Losses(ctx context.Context, d fsm.Draft) []string {
	return i.machine.PreviewPolicyLosses(d.Effects, i.leadership.clock.Now(), i.leadership.duties.TrashBounds(ctx)).Losses
}

// InterimLoss is fsm.Machine.InterimLoss for a draft.
func (i *Importer) InterimLoss(d fsm.Draft) string {
	return i.machine.InterimLoss(d.Effects, i.leadership.clock.Now())
}

// Definitions returns the current definitions of a vhost, or of the whole cluster for "".
func (i *Importer) Definitions(vhost string) *fsm.Definitions {
	return i.machine.Definitions(vhost)
}

// User returns the name of the importing user, or "" if that is neither a stored user nor the
// default user.
func (i *Importer) User() string {
	if i.user == nil || !auth.IsStoredOrDefault(i.user) {
		return ""
	}
	return i.user.Name
}

// DefaultLogin returns the default user's name and password.
func (i *Importer) DefaultLogin() auth.DefaultLogin { return i.control.users.DefaultLogin() }

// Adoption returns the command that turns the default user into a stored user, or nil if it is one.
func (i *Importer) Adoption(ctx context.Context) (*fsm.AdoptDefaultUser, error) {
	return i.control.users.Adopt(ctx, i.control.users.DefaultName())
}

// Check returns the error that PutUser gives for an invalid password.
func (u UserChange) Check() error { return u.check() }

// Change is one command of an import. It names its vhost because a new vhost has no number yet.
type Change struct {
	Vhost   string // "" if the command concerns no vhost
	Command func(vhost uint64) fsm.Command
}

// Apply applies changes in order, and stops soon after one fails. Earlier changes stay in effect.
func (i *Importer) Apply(ctx context.Context, changes []Change) error {
	revoked := i.leadership.auditRevocations("", i.actor)
	defer func() { *i.revoked = revoked() }()
	var window []pendingChange
	flush := func() error {
		defer func() { window = nil }()
		return i.applyTogether(ctx, window)
	}
	for _, change := range changes {
		v, found := i.machine.Vhost(change.Vhost)
		if change.Vhost != "" && !found || len(window) == importWindow { // the window may create the vhost
			if err := flush(); err != nil {
				return err
			}
			if v, found = i.machine.Vhost(change.Vhost); change.Vhost != "" && !found {
				return errorf(fsm.NotFound, "NOT_FOUND - vhost '%s' was deleted", change.Vhost)
			}
		}
		c := change.Command(v.Number)
		if p, ok := c.(fsm.PutParameter); ok {
			c = i.leadership.withSetter(v, p, i.identity, nil)
		}
		if err := i.submissions.Check(c); err != nil {
			return err
		}
		switch c.(type) {
		case fsm.PutPolicy, fsm.PutPolicies, fsm.PutVhostSettings:
			if err := flush(); err != nil {
				return err
			}
			if err := i.applyAlone(ctx, v, c); err != nil {
				return err
			}
		default:
			window = append(window, pendingChange{v.Name, c})
		}
	}
	if err := flush(); err != nil {
		return err
	}
	return i.leadership.awaitRevocations(ctx)
}

// pendingChange is a command and the name of its vhost.
type pendingChange struct {
	vhost   string
	command fsm.Command
}

// applyTogether submits commands at once, and returns the first failure when all have finished.
func (i *Importer) applyTogether(ctx context.Context, window []pendingChange) (first error) {
	if len(window) == 0 {
		return nil
	}
	results := make(chan fsm.Result, len(window)) // results arrive in the order of submission
	done := CompleterFunc(func(r fsm.Result) { results <- r })
	all := make([]proposer.Submission, len(window))
	for n, p := range window {
		all[n] = proposer.NewSubmission(p.command, done)
	}
	if err := i.submissions.Submit(ctx, true, all...); err != nil {
		return err
	}
	i.submissions.Flush()
	for _, p := range window {
		select {
		case r := <-results:
			err := resultError(r)
			i.auditChange(p, err)
			first = cmp.Or(first, err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return first
}

// applyAlone applies a command that needs more than a place in the log.
func (i *Importer) applyAlone(ctx context.Context, v fsm.VhostInfo, c fsm.Command) (err error) {
	if _, isSettings := c.(fsm.PutVhostSettings); !isSettings {
		_, err = i.leadership.changePolicies(ctx, i.submissions, v, c, nil)
		return err
	}
	unlock, err := i.leadership.lockVhostSettings(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	_, err = i.submissions.Call(ctx, c)
	return err
}

// auditChange logs a change of a user or its permissions, as the Session methods do.
func (i *Importer) auditChange(p pendingChange, err error) {
	vhost := slog.String("vhost", p.vhost)
	switch c := p.command.(type) {
	case fsm.CreateVhost:
		for _, step := range c.Setup {
			i.auditChange(pendingChange{c.Name, step}, err)
		}
	case fsm.PutUser:
		i.Audit("user.put", err, slog.String("name", c.Name), slog.Bool("password_changed", !c.KeepPassword),
			slog.String("tags", strings.Join(c.Tags, ",")))
	case fsm.PutPermission:
		i.Audit("permission.put", err, vhost, slog.String("name", c.User),
			slog.String("configure", c.Configure), slog.String("write", c.Write), slog.String("read", c.Read))
	case fsm.PutTopicPermission:
		i.Audit("topic-permission.put", err, vhost, slog.String("name", c.User),
			slog.String("exchange", c.Exchange), slog.String("write", c.Write), slog.String("read", c.Read))
	}
}

// Audit logs an action of the importing user. details must not contain secrets.
func (i *Importer) Audit(action string, err error, details ...slog.Attr) {
	if i.user != nil {
		i.control.audit.Action(action, i.actor, err, details...)
	}
}

// RaiseFeatureLevel polls the members once and raises the feature level as far as they allow.
func (i *Importer) RaiseFeatureLevel(ctx context.Context) error {
	return i.leadership.duties.RaiseFeatureLevel(ctx)
}
