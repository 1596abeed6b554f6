package definitions

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

const (
	// loadPatience is how long a new cluster waits for fsm.LevelParameters before it serves clients,
	// and how long a follower waits for the leader's import before it is ready.
	loadPatience   = 5 * time.Second
	loadPoll       = 100 * time.Millisecond
	maxLoggedNotes = 200 // of each kind, per import
)

// Loader imports a document when its node leads: at a cold start of the cluster, and whenever the
// document is new to the cluster. A mere change of leader imports nothing, because that would undo
// later changes. Safe for concurrent use.
type Loader struct {
	document *Document
	seed     *Document // may be nil
	digest   string
	read     time.Time
	log      *slog.Logger

	keepGuest bool
	failed    chan error  // capacity 1; see Failed
	first     atomic.Bool // this node found the cluster unused, and has not completed an import since
	deferred  atomic.Bool // the import waits for fsm.LevelParameters
	settled   atomic.Bool // see Pending
}

// NewLoader reads and checks the definitions at a path. With keepGuest, the default user remains
// even if it is guest with the password guest and the document has other users. seed is a document
// for importSeed. Either path or seed may be "".
func NewLoader(path, seed string, keepGuest bool, log *slog.Logger) (_ *Loader, err error) {
	var files []File
	if path != "" {
		if files, err = ReadFiles(path); err != nil {
			return nil, err
		}
	}
	d, err := Parse(files...)
	if err != nil {
		return nil, err
	}
	if err := d.Check(context.Background()); err != nil {
		return nil, err
	}
	l := &Loader{document: d, digest: d.digest(), read: time.Now(), log: log.With("path", path),
		keepGuest: keepGuest, failed: make(chan error, 1)}
	if seed != "" {
		l.seed, err = Parse(File{Name: "default user and vhost", Data: []byte(seed)})
	}
	return l, err
}

// Failed receives an *Invalid if an unused cluster cannot import the document. The node must then
// stop. A cluster that is in use logs the problems and serves its clients.
func (l *Loader) Failed() <-chan error { return l.failed }

// Prepare does the work of broker.Config.Prepare for the cluster with the given state.
func (l *Loader) Prepare(ctx context.Context, state *fsm.Machine, i *broker.Importer, cold bool) error {
	l.first.Store(l.isUnused(state))
	if !l.first.Load() && l.seed != nil {
		err := l.replaceGuest(ctx, state, i)
		if _, invalid := errors.AsType[*Invalid](err); invalid {
			return l.stopNode(ctx, err)
		}
		if err != nil || len(l.document.roots) == 0 {
			return err
		}
	}
	if l.first.Load() {
		if err := awaitRecordLevel(ctx, state, i); err != nil {
			return err
		}
	}
	if state.FeatureLevel() < fsm.LevelParameters && !cold && !l.first.Load() {
		l.postpone(state)
		return nil
	}
	if !cold && readLoadRecord(state).covers(l.digest, l.read) {
		return nil
	}
	err := l.load(ctx, state, i)
	if _, invalid := errors.AsType[*Invalid](err); !invalid {
		return err
	}
	switch {
	case state.FeatureLevel() < fsm.LevelParameters:
		l.postpone(state)
	case l.first.Load():
		return l.stopNode(ctx, err)
	default:
		l.logFailure(err)
	}
	return nil
}

// stopNode reports err to Failed, and keeps clients out until the leadership ends.
func (l *Loader) stopNode(ctx context.Context, err error) error {
	select {
	case l.failed <- err:
	default:
	}
	<-ctx.Done()
	return ctx.Err()
}

// isUnused reports whether no client can depend on the cluster yet. Users may be left from a
// seed whose import was interrupted.
func (l *Loader) isUnused(state *fsm.Machine) bool {
	t := state.Totals()
	return t.Queues == 0 && t.Published == 0 && (l.seed != nil || !state.AccessDefaults().UsersCreated) &&
		len(readLoadRecord(state).Digests) == 0
}

// awaitRecordLevel raises the feature level for up to loadPatience. A member that has just joined
// may not have answered the first poll.
func awaitRecordLevel(ctx context.Context, state *fsm.Machine, i *broker.Importer) error {
	for end := time.Now().Add(loadPatience); state.FeatureLevel() < fsm.LevelParameters && time.Now().Before(end); {
		if err := i.RaiseFeatureLevel(ctx); err != nil {
			return err
		}
		if state.FeatureLevel() < fsm.LevelParameters && !pause(ctx) {
			return ctx.Err()
		}
	}
	return nil
}

// pause waits for loadPoll, and reports whether ctx is still live.
func pause(ctx context.Context) bool {
	select {
	case <-time.After(loadPoll):
		return true
	case <-ctx.Done():
		return false
	}
}

func (l *Loader) postpone(state *fsm.Machine) {
	l.deferred.Store(true)
	l.log.Warn("definitions are not loaded until the feature level rises; upgrade every node and unset "+
		"--max-feature-level", "feature_level", state.FeatureLevel(), "needed", fsm.LevelParameters)
}

func (l *Loader) logFailure(err error) {
	l.log.Error("definitions were not loaded; correct them and run warren definitions import", "error", err)
}

// load imports the document and records that.
func (l *Loader) load(ctx context.Context, state *fsm.Machine, i *broker.Importer) error {
	seeding := l.seed != nil && l.first.Load()
	if seeding {
		if err := importSeed(ctx, state, i, l.seed); err != nil {
			return err
		}
	}
	login := i.DefaultLogin()
	builtIn := !l.keepGuest && login.Name == auth.Guest && login.Password == auth.Guest
	report, err := Import(ctx, i, l.document, Options{retireDefault: builtIn && l.first.Load()})
	if err != nil {
		return err
	}
	if state.FeatureLevel() >= fsm.LevelParameters {
		if err := i.Apply(ctx, []broker.Change{readLoadRecord(state).adding(l.digest, time.Now())}); err != nil {
			if seeding { // a later leader would restore the seed's users
				return err
			}
			l.log.Warn("cannot record the import of definitions; the next leader repeats it", "error", err)
		}
	}
	l.first.Store(false)
	l.deferred.Store(false)
	if seeding && len(l.document.roots) == 0 {
		return nil
	}
	l.logNotes("skipped a definition", report.Skipped)
	l.logNotes("loaded a definition with a warning", report.Warnings)
	for _, loss := range report.Losses {
		l.log.Warn("loaded definitions that affect stored messages", "effect", loss)
	}
	t := report.Total()
	l.log.Info("loaded definitions", "audit", "definitions.load", "created", t.Created, "updated", t.Updated,
		"unchanged", t.Unchanged, "skipped", t.Skipped, "warnings", len(report.Warnings))
	if _, exists := state.User(login.Name); builtIn && login.Active && !exists && !i.DefaultLogin().Active {
		l.log.Info("removed the built-in user because the definitions have their own users", "name", login.Name)
	}
	return nil
}

func (l *Loader) logNotes(event string, list []Note) {
	for _, n := range list[:min(len(list), maxLoggedNotes)] {
		l.log.Warn(event, "detail", n.String())
	}
	if len(list) > maxLoggedNotes {
		l.log.Warn("more notes on definitions are not logged; see warren definitions import --dry-run",
			"count", len(list)-maxLoggedNotes)
	}
}

// Pending reports whether the node should wait for the cluster's first import before it reports
// itself ready.
func (l *Loader) Pending(b *broker.Broker, state *fsm.Machine) bool {
	return !l.settled.Load() && !b.Where().Serving && len(readLoadRecord(state).Digests) == 0
}

// Run completes an import that had to wait for the feature level, and warns if the leader has not
// imported this node's document. It returns when ctx ends.
func (l *Loader) Run(ctx context.Context, b *broker.Broker, state *fsm.Machine) {
	var led time.Time // since when a leader has been known
	for pause(ctx) {
		if !l.settled.Load() {
			if where := b.Where(); where.NodeID == "" {
				led = time.Time{}
			} else if led.IsZero() {
				led = time.Now()
			} else if time.Since(led) > loadPatience {
				l.settle(b, state)
			}
		}
		if l.deferred.Load() && state.FeatureLevel() >= fsm.LevelParameters && b.Where().Serving {
			l.resume(ctx, b, state)
		}
	}
}

func (l *Loader) settle(b *broker.Broker, state *fsm.Machine) {
	l.settled.Store(true)
	self, _ := b.Self()
	if b.Where().NodeID != self.NodeID && !readLoadRecord(state).covers(l.digest, l.read) {
		l.log.Warn("the leader has not loaded this node's definitions; they are loaded when this node leads. " +
			"Give every node the same --load-definitions, or run warren definitions import")
	}
}

func (l *Loader) resume(ctx context.Context, b *broker.Broker, state *fsm.Machine) {
	i, err := b.ImportAs(ctx, auth.Embedded(""), broker.Client{})
	if err != nil {
		return // the leadership has ended
	}
	defer i.Close()
	l.deferred.Store(false)
	if readLoadRecord(state).covers(l.digest, l.read) {
		return
	}
	if err := l.load(ctx, state, i); err != nil && ctx.Err() == nil {
		l.logFailure(err)
	}
}
