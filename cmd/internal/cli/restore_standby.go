package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strconv"
	"strings"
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

// runStandby replays an archive until it is promoted. Once it has a state, which may become the only
// copy, it retries after every failure.
func (c *restoreCommand) runStandby(ctx context.Context, std Streams) error {
	reader, err := c.prepareReplay(ctx, std)
	if err != nil {
		return err
	}
	standby := archive.NewStandby(*reader)
	defer standby.Close()
	log := standbyLog{Logger: c.logger(std)}
	for loaded := false; ; loaded = true {
		_, missing := os.Stat(c.PromoteFile)
		switch {
		case missing == nil:
			if err = c.promote(ctx, standby, std); err == nil || errors.Is(err, adminapi.ErrOutcomeUnknown) {
				return err
			}
			err = fmt.Errorf("cannot promote: %w", err)
		case errors.Is(missing, fs.ErrNotExist):
			err = standby.Follow(ctx)
		default:
			err = fmt.Errorf("--promote-file: %w", missing)
		}
		if !loaded && !standby.Loaded() || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
		log.report(standby, err)
		if !poll.Sleep(ctx, standbyInterval) {
			return ctx.Err()
		}
	}
}

// promote restores the archive's newest point, or the standby's own if the promote file has its index.
func (c *restoreCommand) promote(ctx context.Context, standby *archive.Standby, std Streams) error {
	incomplete := standby.CatchUp(ctx)
	state, err := standby.State()
	if err != nil {
		return errors.Join(incomplete, err)
	}
	if index := strconv.FormatUint(state.Point().Index, 10); incomplete != nil {
		if accepted, _ := config.ReadSecret(c.PromoteFile); strings.TrimSpace(accepted) != index {
			return fmt.Errorf("%w; to promote the state of %s anyway, write %s into %s", incomplete, state.Point(), index, c.PromoteFile)
		}
	}
	return c.sendState(ctx, state, std)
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
	if fmt.Sprint(err) == l.problem && time.Since(l.last) < standbyLogInterval {
		return
	}
	l.last, l.problem = time.Now(), fmt.Sprint(err)
	if err != nil {
		l.Warn("the standby has a problem; retrying", "error", err)
	} else {
		l.Info("the standby is following the archive", "index", state.Point().Index, "as_of", state.Point().Time)
	}
}
