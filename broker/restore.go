package broker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
)

const (
	// restoreStallLimit is how long a restore waits for the next bytes of the backup, or for a memory
	// or disk alarm to clear, before it is aborted.
	restoreStallLimit = time.Minute
	// restoreResumeWait is how long Restore waits for the leader to serve clients again.
	restoreResumeWait = 30 * time.Second
)

const restoringText = "a restore is in progress"

// errRestoring refuses a client during a restore. Clients retry after its code.
func errRestoring() error {
	return errorf(Overloaded, "OVERLOADED - %s; try again when it has finished", restoringText)
}

// RestoreOptions modifies a restore.
type RestoreOptions struct {
	Replace       bool // see fsm.BeginRestore
	ContinueClock bool // see fsm.FinishRestore
}

// Restored describes a finished restore.
type Restored struct {
	Summary fsm.ExportSummary
	Expired int  // messages whose TTL had ended
	Held    bool // false if the feature level is too low to hold messages for their consumers
	// Removals lists what the end of the hold removes at RemovalTime, in Unix ms.
	Removals    []fsm.Removal
	RemovalTime int64
	// DiscardedTrash is the number of messages that were in the cluster's own trash.
	DiscardedTrash uint64
	// Links lists the shovels and federation upstreams, all of which are held until ReleaseLinks.
	Links []fsm.ShovelInfo
}

// CheckRestore returns the error that Restore would give before it reads anything.
func (b *Broker) CheckRestore(id *auth.Identity, client Client) error {
	return b.checkRestore(id, client, RestoreOptions{})
}

func (b *Broker) checkRestore(id *auth.Identity, client Client, o RestoreOptions) error {
	_, err := b.permitRestore(context.Background(), id, o)
	if err != nil {
		b.control.audit.Action("cluster.restore", actorOf(id, client), err)
	}
	return err
}

func (b *Broker) permitRestore(ctx context.Context, id *auth.Identity, o RestoreOptions) (*leadership, error) {
	l, _, err := b.authorizeOnLeader(ctx, id, auth.Administrator)
	if err != nil {
		return nil, err
	}
	if b.machine.FeatureLevel() < fsm.MaxFeatureLevel() { // a new cluster may not have raised it yet
		if err := l.duties.RaiseFeatureLevel(ctx); err != nil {
			return nil, err
		}
	}
	if err := resultError(b.machine.CheckFeatureLevel(fsm.FinishRestore{ContinueClock: o.ContinueClock})); err != nil {
		return nil, err
	}
	return l, resultError(b.machine.CheckBeginRestore(fsm.BeginRestore{Replace: o.Replace}))
}

// Restore loads the output of another cluster's fsm.Machine.Export into this cluster, which must be
// empty (see fsm.Machine.CheckRestore), for an administrator. It closes all client connections and
// refuses new ones until it returns. Nothing takes effect before export has returned io.EOF. If the
// export has shovels or federation upstreams, no link runs until ReleaseLinks.
//
// After an error the cluster is unchanged, unless the code is LeadershipLost. An error from export
// is returned wrapped. If ctx ends or export blocks for a minute, the restore is aborted at once,
// but Restore returns only when the pending Read does.
func (b *Broker) Restore(ctx context.Context, id *auth.Identity, client Client, export io.Reader) (fsm.ExportSummary, error) {
	r, err := b.restore(ctx, id, client, export, RestoreOptions{})
	return r.Summary, err
}

func (b *Broker) restore(ctx context.Context, id *auth.Identity, client Client, export io.Reader,
	o RestoreOptions) (s Restored, err error) {
	defer func() {
		b.control.audit.Action("cluster.restore", actorOf(id, client), err,
			slog.String("from_cluster", s.Summary.Cluster), slog.Uint64("index", s.Summary.Index),
			slog.Bool("hold_links", s.Summary.Links > 0), slog.Bool("replace", o.Replace),
			slog.Bool("continue_clock", o.ContinueClock))
	}()
	l, err := b.permitRestore(ctx, id, o)
	if err != nil {
		return s, err
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	x, err := fsm.OpenExport(stallReader{export, abort})
	if err != nil {
		return s, exportError(err)
	}
	s.Summary = x.Summary
	finish := fsm.FinishRestore{DefaultUser: b.defaultUserOf(id), HoldLinks: x.Summary.Links > 0, ContinueClock: o.ContinueClock}
	if r := b.machine.CheckFeatureLevel(finish); r.Code != fsm.OK {
		return s, errorf(r.Code, "%s, so that the backup's shovels and federation links can be held", r.Message)
	}
	if err := b.checkRestoreSpace(x.FileBytes); err != nil {
		return s, err
	}
	if ctx.Err() != nil {
		return s, context.Cause(ctx)
	}
	r := restore{ended: l.context.Done(), flow: b.flow, submissions: l.proposer.NewQueue(), abort: abort}
	if _, err := r.submissions.Call(context.Background(), fsm.BeginRestore{Replace: o.Replace}); err != nil {
		return s, abortedByLeader(err)
	}
	l.restoring.Store(true)
	s.DiscardedTrash = b.machine.TrashTotals().Messages
	l.endSessions(restoringText, func(*Session) bool { return true })
	b.log.Info("restore started; clients are refused until it ends", "from_cluster", x.Summary.Cluster,
		"index", x.Summary.Index, "messages", x.Summary.Messages, "bytes", x.Summary.MessageBytes)

	// A new leadership aborts an unfinished restore, and rebuilds the leader's view of the state
	// after a finished one.
	defer b.awaitSuccessor(ctx, l)
	defer l.restart()
	stop := context.AfterFunc(ctx, l.restart)
	err = r.send(ctx, x)
	if running := stop(); err != nil || !running {
		err = explainAbort(ctx, err)
	} else {
		err = r.finish(finish)
	}
	if err != nil {
		b.log.Warn("restore failed", "error", err)
		return s, err
	}
	// Only the next leadership removes the expired messages.
	s.Expired, s.Held = b.machine.CountExpired(b.machine.Clock()), b.machine.FeatureLevel() >= fsm.LevelHold
	s.Removals, s.RemovalTime = l.duties.ReportHold()
	s.Links = append(b.machine.Shovels(""), b.machine.Upstreams("")...)
	b.log.Info("restore finished", "queues", x.Summary.Queues-x.Summary.ExclusiveQueues,
		"messages", x.Summary.Messages-x.Summary.ExclusiveMessages, "users", x.Summary.Users, "expired", s.Expired,
		"exclusive_messages", x.Summary.ExclusiveMessages, "discarded_trash", s.DiscardedTrash, "held_links", len(s.Links))
	return s, nil
}

// CheckRestoreWith is CheckRestore for RestoreWith.
func (b *Broker) CheckRestoreWith(as *Inspection, client Client, o RestoreOptions) error {
	return b.checkRestore(as.identity, client, o)
}

// RestoreWith is Restore with options, for the user of an Inspection.
func (b *Broker) RestoreWith(ctx context.Context, as *Inspection, client Client, export io.Reader,
	o RestoreOptions) (Restored, error) {
	return b.restore(ctx, as.identity, client, export, o)
}

// ReleaseLinks starts the shovels and federation links that a restore or recovery has held, if the
// user of the Inspection is an administrator. It fails with NotFound if they are not held.
func (b *Broker) ReleaseLinks(ctx context.Context, as *Inspection, client Client) (err error) {
	defer func() { b.control.audit.Action("links.release", actorOf(as.identity, client), err) }()
	l, _, err := b.permitOnLeader(ctx, as.identity, auth.Administrator)
	if err != nil {
		return err
	}
	if !b.machine.LinksHeld() { // also below the command's feature level
		return errorf(fsm.NotFound, "NOT_FOUND - shovels and federation links are not held")
	}
	_, err = l.system.Call(ctx, fsm.ReleaseLinks{})
	return err
}

// defaultUserOf returns the name of the default user if the identity acts as that user, or else "".
func (b *Broker) defaultUserOf(id *auth.Identity) string {
	name := id.Name
	if id.IsAnonymous() && b.config.Anonymous == "" {
		name = auth.Guest
	}
	if id.IsToken() || !b.control.users.IsDefaultUser(name) {
		return ""
	}
	return name
}

// checkRestoreSpace refuses messages that would raise this node's disk alarm.
func (b *Broker) checkRestoreSpace(need uint64) error {
	w := &b.config.Watermarks
	if w.DiskFree == nil {
		return nil
	}
	var usable uint64
	fits := func() bool {
		free, err := w.DiskFree()
		usable = free - min(free, w.MinDiskFree)
		return err != nil || need <= usable
	}
	// An aborted restore may still occupy the space.
	if fits() || w.Reclaim != nil && w.Reclaim() == nil && fits() {
		return nil
	}
	return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - the backup needs %d MiB of disk space on each node, but "+
		"node '%s' has %d MiB above its disk watermark: enlarge the disks", need>>20+1, b.node.Self().NodeID, usable>>20)
}

// awaitSuccessor waits until the leadership l has been replaced by one that serves clients, or
// this node has stopped leading.
func (b *Broker) awaitSuccessor(ctx context.Context, l *leadership) {
	limit := time.NewTimer(restoreResumeWait)
	defer limit.Stop()
	for {
		changed := b.Changed()
		if next := b.serving(); next != nil && next != l || !b.node.Leadership().Local {
			return
		}
		select {
		case <-changed:
		case <-limit.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// stallReader aborts a restore when one Read takes restoreStallLimit.
type stallReader struct {
	io.Reader
	abort context.CancelCauseFunc
}

func (r stallReader) Read(b []byte) (int, error) {
	defer time.AfterFunc(restoreStallLimit, func() {
		r.abort(errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - the restore was aborted because no data "+
			"arrived for %v; repeat it", restoreStallLimit))
	}).Stop()
	return r.Reader.Read(b)
}

// exportError converts an error of an fsm.ExportReader.
func exportError(err error) error {
	switch {
	case errors.Is(err, fsm.ErrNewerExport):
		return errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - the backup was written by a newer release of Warren: upgrade every node first")
	case errors.Is(err, fsm.ErrInvalidExport):
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - %v", err)
	}
	return fmt.Errorf("read the backup: %w", err)
}

// restore proposes the commands of one restore.
type restore struct {
	ended       <-chan struct{} // closed when the leadership ends
	flow        *flow.Controller
	submissions *proposer.Queue
	abort       context.CancelCauseFunc // ends the restore's context with the error to report
}

// Complete aborts the restore if apply has refused a command.
func (r *restore) Complete(_ uint64, result fsm.Result) {
	if err := resultError(result); err != nil {
		r.abort(err)
	}
}

// send returns nil when all commands of the export are applied.
func (r *restore) send(ctx context.Context, x *fsm.ExportReader) error {
	for incomplete := false; ctx.Err() == nil; {
		// A large message may itself raise the memory alarm, and nothing frees that memory before its
		// last part is applied. So, like a publisher, a restore waits only between messages.
		if !incomplete {
			if err := r.waitForFlow(ctx); err != nil {
				return err
			}
		}
		c, err := x.Next()
		if err == io.EOF {
			return r.submissions.Wait(ctx)
		} else if err != nil {
			return exportError(err)
		}
		_, incomplete = c.(fsm.RestorePart)
		if err := r.submissions.Submit(ctx, true, proposer.NewSubmission(c, r)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// waitForFlow applies the backpressure that publishers get. No consumer can clear an alarm during a
// restore, so one that lasts is an error.
func (r *restore) waitForFlow(ctx context.Context) error {
	if err := r.flow.Pacer().Wait(ctx, r.submissions.Account(), r.ended); err != nil || !r.flow.Blocked() {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, restoreStallLimit)
	defer cancel()
	_ = r.flow.Wait(limited, r.ended) // the alarm or ctx tells the outcome
	if reason, _ := r.flow.State(); reason != "" && limited.Err() != nil {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - the restore was aborted because an alarm "+
			"lasted %v: %s", restoreStallLimit, reason)
	}
	return nil
}

// explainAbort returns the error to report for a restore that ended before its last command.
func explainAbort(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return abortedByLeader(err)
}

func (r *restore) finish(c fsm.FinishRestore) error {
	_, err := r.submissions.Call(context.Background(), c)
	if err != nil && AsError(err).Code == LeadershipLost {
		return errorf(LeadershipLost, "LEADERSHIP_LOST - the leader changed while the restore was being committed, so "+
			"its outcome is unknown: the cluster is either empty or completely restored; repeat the restore if it is empty")
	}
	return abortedByLeader(err)
}

// abortedByLeader rewords the errors of a lost leadership, and returns others as they are.
func abortedByLeader(err error) error {
	if e, ok := errors.AsType[*Error](err); ok && (e.Code == NotLeader || e.Code == LeadershipLost || e.Code == fsm.StaleTerm) {
		return errorf(NoLeader, "NO_LEADER - the restore was aborted because the leader changed; repeat it")
	}
	return err
}
