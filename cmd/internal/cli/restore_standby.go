package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/config"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/remote/archive"
)

const (
	standbyInterval    = 2 * time.Second
	standbyLogInterval = time.Minute
)

type standbyFlags struct {
	MetricsAddr string `nonempty:"" placeholder:"HOST:PORT" help:"Address on which --standby serves Prometheus metrics at /metrics (default: none)."`
}

// promotion is what the promote file asks for.
type promotion struct {
	requested bool
	index     uint64 // the only one to restore, or 0 for the archive's newest

	replace, continueClock bool // the file adds these flags; a restart would lose the state
}

func readPromotion(file string) (p promotion) {
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
		text, _ := config.ReadSecret(file) // one line, in any editor's encoding
		p.requested = true
		p.replace, p.continueClock = strings.Contains(text, "--replace"), strings.Contains(text, "--continue-clock")
		text = strings.NewReplacer("--replace", "", "--continue-clock", "").Replace(text)
		p.index, _ = strconv.ParseUint(strings.TrimSpace(text), 10, 64)
	}
	return p
}

// runStandby replays an archive until it is promoted. Once it has a state, which may become the only
// copy, it retries after every failure.
func (c *restoreCommand) runStandby(ctx context.Context, std Streams) error {
	if _, err := os.ReadDir(filepath.Dir(c.PromoteFile)); err != nil {
		return usageErrorf("--promote-file: %w", err)
	}
	std.Err = &logWriter{to: std.Err}
	reader, err := c.prepareReplay(ctx, std)
	if err != nil {
		return err
	}
	s := &standbyRun{Standby: archive.NewStandby(*reader), file: c.PromoteFile, log: standbyLog{Logger: c.logger(std)}}
	defer s.Close()
	stop, err := serveMetricsAt(c.MetricsAddr, s.Metrics())
	if err != nil {
		return err
	}
	defer stop()
	replace, continueClock := c.Replace, c.ContinueClock
	for loaded := false; ctx.Err() == nil; poll.Sleep(ctx, standbyInterval) {
		p := readPromotion(s.file)
		state, err := s.step(ctx, p)
		if state != nil {
			c.Replace, c.ContinueClock = replace || p.replace, continueClock || p.continueClock
			if err = c.sendState(ctx, state, std); err == nil || errors.Is(err, adminapi.ErrOutcomeUnknown) {
				if info, failed := os.Stat(s.file); err == nil && failed == nil && (info.Size() == 0 || p != promotion{requested: true}) {
					_ = os.Remove(s.file) // it would promote the next standby at once
				}
				return err
			}
		}
		awaitsBase := errors.Is(err, archive.ErrEmpty) || errors.As(err, new(*archive.Refusal))
		if loaded = loaded || s.Loaded(); !loaded && (p.requested || !awaitsBase) {
			return err
		}
		if p.requested {
			err = fmt.Errorf("cannot promote: %w", err)
		}
		s.log.report(s.Standby, err)
	}
	return ctx.Err()
}

// standbyRun is a standby with its promote file.
type standbyRun struct {
	*archive.Standby
	file      string
	log       standbyLog
	announced uint64 // the index that was last offered for the file
}

// step advances the standby, and returns the state if it is to be restored.
func (s *standbyRun) step(ctx context.Context, p promotion) (*archive.State, error) {
	if !p.requested {
		return nil, s.read(ctx, s.Follow)
	}
	if p.index == 0 || !s.Loaded() {
		if err := s.read(ctx, s.CatchUp); err != nil {
			return nil, err
		}
	} else if !s.Reachable(ctx) {
		s.log.Warn("the store does not answer, and may have a newer point than the promote file names")
	} else if err := s.CatchUp(ctx); err != nil { // the index must not discard what the store can still deliver
		s.log.Warn("the archive's newest point cannot be reached", "error", err)
	}
	state, err := s.State()
	if err != nil {
		return nil, err
	} else if p.index > 0 && p.index != state.Point().Index {
		return nil, fmt.Errorf("%s asks for index %d, but the standby has %s: write its index, or empty the file for the "+
			"newest point", s.file, p.index, state.Point())
	}
	return state, nil
}

// read calls a function that reads the archive, and interrupts it when the file names an index. A store
// that was lost with its site may take minutes to time out.
func (s *standbyRun) read(ctx context.Context, f func(context.Context) error) error {
	ctx, interrupt := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer interrupt()
	if state, err := s.State(); err == nil {
		at := state.Point()
		watcher.Go(func() {
			for running := true; running; running = poll.Sleep(ctx, standbyInterval/4) {
				if p := readPromotion(s.file); p.index > 0 {
					interrupt()
				} else if p.requested && s.announced != at.Index {
					s.announced = at.Index
					s.log.Warn("promoting once the rest of the archive is read; if that is impossible, write this index into "+
						"the promote file", "index", at.Index, "as_of", at.Time)
				}
			}
		})
	}
	return f(ctx)
}

// standbyLog reports a standby's condition when it changes, and at intervals.
type standbyLog struct {
	*slog.Logger
	last    time.Time
	problem string
}

func (l *standbyLog) report(standby *archive.Standby, err error) {
	state, unusable := standby.State()
	if err == nil {
		err = unusable
	}
	if errors.Is(err, context.Canceled) || fmt.Sprint(err) == l.problem && time.Since(l.last) < standbyLogInterval {
		return
	}
	l.last, l.problem = time.Now(), fmt.Sprint(err)
	if err != nil {
		l.Warn("the standby has a problem; retrying", "error", err)
	} else {
		l.Info("the standby is following the archive", "index", state.Point().Index, "as_of", state.Point().Time,
			"cluster", state.Cluster)
	}
}
