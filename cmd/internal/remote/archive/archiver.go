package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/host/units"
	"github.com/warrenmq/warren/cmd/internal/remote/objstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	firstRetry = 100 * time.Millisecond
	maxRetry   = 3 * time.Second
	// maxSlowRetry applies to work that burdens the cluster or the store.
	maxSlowRetry = 5 * time.Minute
	// stopTimeout is how long reading continues after the archiver is told to stop.
	stopTimeout = 5 * time.Second
	// drainTimeout is how long uploads continue after that.
	drainTimeout = 10 * time.Second
	// maxReserve is the free space, in bytes, at which a node with default settings is unaffected.
	maxReserve = 1 << 30
)

// ErrLogGone means that no node has a requested log entry.
var ErrLogGone = errors.New("no node has the next log entries")

// ErrIncomplete means that an archiver has stopped before the store had everything.
var ErrIncomplete = errors.New("stopped before the archive was complete; the next start continues")

// Cluster is what an archiver reads. It is safe for concurrent use.
type Cluster interface {
	Backup(ctx context.Context) (io.ReadCloser, error)
	// Log returns a stream of package logstream, or an error that may wrap ErrLogGone. From index 0, it
	// begins with the next entry.
	Log(ctx context.Context, from uint64) (io.ReadCloser, error)
}

// Config configures an Archiver.
type Config struct {
	Cluster    Cluster
	Store      objstore.Store
	Location   string // identifies the store between runs
	StateDir   string
	Recipients Recipients
	Logger     *slog.Logger
	Progress   Progress

	BaseEvery  time.Duration
	LogEvery   time.Duration // 0 archives only bases
	ChainEvery time.Duration // the least time between two chains that each follow a gap
	Keep       time.Duration // 0 keeps every point
	SpoolBytes int64         // of waiting log objects, at which reading pauses
}

// Progress begins the report of a task. The task writes each byte that it has handled, and then closes
// the writer. A nil Progress reports nothing.
type Progress func(verb string, bytes uint64) io.WriteCloser

func (p Progress) begin(verb string, bytes uint64) io.WriteCloser {
	if p == nil {
		return plainWriter{io.Discard}
	}
	return p(verb, bytes)
}

// Archiver copies a cluster's bases and log to a store. Reading and uploading meet only in the spool,
// so the cluster never waits for the store.
type Archiver struct {
	config Config
	spool  *spool
	free   func(dir string) (uint64, error)

	gaps         atomic.Uint64
	checkDue     atomic.Bool // the store's content is to be checked
	checked      atomic.Pointer[storeCheck]
	witness      atomic.Pointer[string] // the name of an object that was recently in the store
	pruned       object                 // the newest base at the last pruning
	warnedLevels sync.Once
}

// NewArchiver locks and loads the state directory. The caller must call Close.
func NewArchiver(c Config) (*Archiver, error) {
	s, err := openSpool(c.StateDir)
	if err != nil {
		return nil, err
	}
	s.initialize(c.Location)
	a := &Archiver{config: c, spool: s, free: vfs.Free}
	a.checked.Store(&storeCheck{err: errUnchecked})
	return a, nil
}

// Close releases the state directory.
func (a *Archiver) Close() error { return a.spool.lock.Close() }

// Run archives until its context ends, and then stores what the cluster has confirmed so far. It retries
// after every failure, except that an archiver which has never stored anything fails if it cannot begin a
// chain or the store refuses it.
func (a *Archiver) Run(parent context.Context) error {
	a.checkAtStart(parent)
	ctx, stop := context.WithCancelCause(context.WithoutCancel(parent))
	defer stop(nil)
	uploading, stopUploads := context.WithCancel(context.WithoutCancel(ctx))
	defer stopUploads()
	following, stopFollowing := context.WithCancel(ctx)
	defer stopFollowing()
	var follower, readers, uploaders sync.WaitGroup
	a.checkDue.Store(true)
	readers.Go(func() {
		a.repeat(ctx, "cannot take a base", maxSlowRetry, func(ctx context.Context) error {
			err := a.takeBase(ctx)
			if err != nil && len(a.spool.view().Chains) == 0 {
				stop(err)
			}
			return err
		})
	})
	if a.config.LogEvery > 0 {
		follower.Go(func() {
			a.repeat(following, "cannot read the log", maxRetry, func(ctx context.Context) error { return a.readLog(ctx, false) })
		})
	}
	readers.Go(func() { a.repeat(ctx, "cannot check the archive", baseCheckInterval, a.watchStore) })
	readers.Go(func() {
		a.repeat(ctx, "cannot prune the archive", min(maxSlowRetry, a.config.BaseEvery), a.pruneAfterBase)
	})
	for k, pause := range map[kind]time.Duration{baseKind: 10 * maxRetry, logKind: maxRetry} {
		uploaders.Go(func() {
			a.repeat(uploading, "cannot upload", pause, func(ctx context.Context) error {
				err := a.upload(ctx, k)
				if v := a.spool.view(); objstore.Misconfigured(err) && len(v.Chains) == 1 && v.Base.StoredSequence == 0 {
					stop(err)
					stopUploads()
				}
				return err
			})
		})
	}
	var unread error
	select {
	case <-parent.Done():
		stopFollowing()
		follower.Wait()
		unread = a.readToEnd(ctx)
		stop(nil)
	case <-ctx.Done():
	}
	follower.Wait()
	readers.Wait()
	defer time.AfterFunc(drainTimeout, stopUploads).Stop()
	v, _ := a.spool.wait(uploading, func(v view) bool { return v.bytes == [2]int64{} })
	stopUploads()
	uploaders.Wait()
	if parent.Err() == nil {
		return context.Cause(ctx)
	}
	if v.bytes != [2]int64{} || v.Chain == "" || v.Base.StoredSequence == 0 {
		return ErrIncomplete
	}
	return unread
}

// readToEnd spools the log up to the cluster's current point, which the first heartbeat of a new
// stream marks. The previous stream must be closed, because a node allows few. The error wraps
// ErrIncomplete.
func (a *Archiver) readToEnd(ctx context.Context) error {
	if a.config.LogEvery == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if err := poll.Until(ctx, firstRetry, func() error { return a.readLog(ctx, true) }); err != nil {
		return fmt.Errorf("%w (cannot read the cluster's last changes: %v)", ErrIncomplete, err)
	}
	return nil
}

// repeat calls step until ctx ends. While it fails, the pauses grow, and one error a minute is logged.
func (a *Archiver) repeat(ctx context.Context, failure string, maxPause time.Duration, step func(context.Context) error) {
	var logged time.Time
	for pause := firstRetry; ctx.Err() == nil; {
		err := step(ctx)
		if err == nil || errors.Is(err, errChainEnded) || ctx.Err() != nil {
			pause, logged = firstRetry, time.Time{}
			continue
		}
		if time.Since(logged) >= time.Minute {
			logged = time.Now()
			a.config.Logger.Warn(failure+"; retrying", "error", err)
		}
		poll.Sleep(ctx, pause)
		pause = min(2*pause, maxPause)
	}
}

// endChain records a gap, after which takeBase begins a new chain, together with any other changes.
func (a *Archiver) endChain(chain chainID, cause string, changes ...func(*view)) error {
	var last view
	err := a.spool.update(chain, func(v *view) {
		for _, change := range changes {
			change(v)
		}
		last, v.Chain = *v, ""
	})
	if err == nil {
		a.gaps.Add(1)
		a.config.Logger.Error("the archive has a gap until a new chain begins", "cause", cause, "chain", chain,
			"index", last.Log.Index)
	}
	return err
}

// checkSpace returns an error unless the spool may grow by some bytes. It leaves as much free space as
// it takes, up to maxReserve, because a node may share the disk.
func (a *Archiver) checkSpace(v view, bytes uint64) error {
	need := bytes + min(bytes+uint64(v.bytes[logKind]+v.bytes[baseKind]), maxReserve)
	if free, err := a.free(a.config.StateDir); err == nil && free < need {
		return fmt.Errorf("--state-dir needs %s of free space, but has %s", units.FormatSize(need), units.FormatSize(free))
	}
	return nil
}

func (a *Archiver) warnNewerLevel(level uint16) {
	a.warnedLevels.Do(func() {
		a.config.Logger.Warn("the cluster has a newer feature level than this release; archiving continues with "+
			"checksums only, and a restore needs the newer release", "level", level)
	})
}

// elapsed reports whether a period has passed since a time, or the clock has been turned back.
func elapsed(since time.Time, period time.Duration) bool {
	d := time.Since(since)
	return d >= period || d < 0
}
