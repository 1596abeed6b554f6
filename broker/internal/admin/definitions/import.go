package definitions

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// Options modifies an import.
type Options struct {
	Vhost  string // the vhost that receives all entries; "" takes each entry's own
	DryRun bool   // validate and report, but change nothing

	retireDefault bool // see accounts
}

// ErrNoVhost is the error for an import or export of a vhost that does not exist.
var ErrNoVhost = errors.New("the vhost does not exist")

// Interrupted is the error for an import that stopped while its changes were applied, because the
// leader changed or another client changed the same objects. Repeating the import completes it.
type Interrupted struct{ Cause error }

func (e *Interrupted) Error() string {
	return fmt.Sprintf("the import was interrupted and may be partly applied; repeat it to complete it (%s)",
		withoutCode(e.Cause.Error()))
}

func (e *Interrupted) Unwrap() error { return e.Cause }

// Import validates a document and then applies what it changes. If the document has problems, the
// error is an *Invalid and nothing changes. Once changes are being applied, ctx is ignored, so that
// a client that disconnects does not leave half an import.
func Import(ctx context.Context, i *broker.Importer, d *Document, o Options) (report *Report, err error) {
	if !o.DryRun {
		defer func() { audit(i, o.Vhost, report, err) }()
	}
	draft, err := i.Draft()
	if err != nil {
		return nil, err
	}
	if _, found := draft.Vhost(o.Vhost); o.Vhost != "" && !found {
		return nil, ErrNoVhost
	}
	p := newPlanner(ctx, d, draft, o.Vhost)
	p.importer, p.defaultUser, p.retireDefault = i.User(), i.DefaultLogin(), o.retireDefault
	p.defaults = i.Defaults()
	p.adoption = func() (*fsm.AdoptDefaultUser, error) { return i.Adoption(ctx) }
	if err := p.plan(); err != nil {
		return nil, err
	}
	if reason := i.InterimLoss(draft); reason != "" {
		p.problems.add(Note{at: d.roots[0], Reason: reason})
		return nil, p.problems.invalid()
	}
	losses := append([]string{}, i.Losses(ctx, draft)...)
	if !o.DryRun {
		if err := p.hashPasswords(); err != nil {
			return nil, err
		}
		if err := i.Apply(context.WithoutCancel(ctx), p.changes); err != nil {
			return nil, &Interrupted{err}
		}
		for _, s := range i.RevokedShovels() {
			p.warnings.add(Note{at: d.roots[0], Kind: parameters.kind, Vhost: s.Vhost, Name: s.Name, Reason: s.Warning})
		}
	}
	return &Report{DryRun: o.DryRun, Counts: p.counts, Skipped: p.skipped.located(),
		Warnings: p.warnings.located(), Links: p.links.located(), Losses: losses,
		Shovels: p.shovels, setsTracing: p.setsTracing}, nil
}

func audit(i *broker.Importer, vhost string, report *Report, err error) {
	details := []slog.Attr{slog.String("vhost", vhost)}
	if report != nil {
		t := report.Total()
		details = append(details, slog.Int("created", t.Created), slog.Int("updated", t.Updated),
			slog.Int("unchanged", t.Unchanged), slog.Int("skipped", t.Skipped))
		if report.setsTracing {
			details = append(details, slog.String("warning", "the tracing flag has no effect; follow messages with warren trace"))
		}
	}
	i.Audit("definitions.import", err, details...)
}

// Check returns an *Invalid for the problems that a document would have in any cluster. It assumes
// that the users and vhosts that the document refers to exist.
func (d *Document) Check(ctx context.Context) error {
	draft, err := blankDraft()
	if err != nil {
		return err
	}
	p := newPlanner(ctx, d, draft, "")
	p.assume = true
	return p.plan()
}

// blankDraft returns the state of a new cluster at the highest feature level.
func blankDraft() (fsm.Draft, error) {
	draft, err := fsm.New(fsm.Options{}).Draft()
	for level := uint16(1); err == nil && level <= fsm.MaxFeatureLevel(); level++ {
		draft.Try(fsm.RaiseFeatureLevel{Level: level})
	}
	return draft, err
}
