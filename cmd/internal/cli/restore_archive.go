package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"sync"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/remote/archive"
	"github.com/warrenmq/warren/protocol/backupfile"
)

// prepareReplay checks the target before a replay, which may take long.
func (c *restoreCommand) prepareReplay(ctx context.Context, std Streams) (*archive.Reader, error) {
	reader, err := c.openArchive(c.From, std.In, c.messages(std))
	if err != nil {
		return nil, err
	}
	reader.AcceptMismatch = c.AcceptMismatch
	_, err = c.checkTarget(ctx, std)
	return reader, err
}

func (c *restoreCommand) restoreArchive(ctx context.Context, std Streams) (err error) {
	var target archive.Target
	if c.Until != "" {
		if target, err = archive.ParseTarget(c.Until); err != nil {
			return usageErrorf("--until %s: %w", c.Until, err)
		}
	}
	reader, err := c.prepareReplay(ctx, std)
	if err != nil {
		return err
	}
	state, err := reader.Restore(ctx, target)
	if err != nil {
		return err
	}
	defer state.Close()
	return c.sendState(ctx, state, std)
}

// sendState restores a replayed state. It prints the point even with --quiet, because nothing else shows
// that an archive's last objects are missing.
func (c *restoreCommand) sendState(ctx context.Context, state *archive.State, std Streams) error {
	debug.FreeOSMemory() // reading the state maps its index into memory
	if state.Note != "" {
		warn(std.Err, state.Note)
	}
	if state.Differs {
		warn(std.Err, fmt.Sprintf("the replayed state differs from the cluster's; the hashes last matched at index %d", state.Matched))
	}
	if c.Queue != "" {
		return c.sendQueue(ctx, state, std, std.Err)
	}
	api, err := c.checkTarget(ctx, std)
	if err != nil {
		return err
	}
	restored, err := uploadWritten(
		func(w io.Writer) error { return state.WriteBackup(w, progressOn(c.messages(std))) },
		func(r io.Reader) (adminapi.Restored, error) { return api.Restore(ctx, r, c.options()) })
	if err != nil {
		return err
	}
	if restored.Expired == nil {
		restored.Expired = new(state.Expired())
	}
	_ = printLine(std.Err, "restored cluster %s as of %s: messages %d, of which %d expire at once; "+
		"the state hash matched at index %d", state.Cluster, state.Point(), restored.Messages, *restored.Expired, state.Matched)
	noteHeldLinks(std.Err, restored)
	noteRemovals(std.Err, restored)
	return nil
}

func (c *restoreCommand) restoreQueueOfFile(ctx context.Context, in io.Reader, bytes uint64, std Streams) error {
	messages := c.messages(std)
	shown := newProgress(messages, "reading")
	var state *archive.State
	file, err := backupfile.NewReader(shown.track(in, bytes))
	if err == nil {
		state, err = archive.Load(file, c.WorkDir)
	}
	if _ = shown.Close(); err != nil {
		return err
	}
	defer state.Close()
	return c.sendQueue(ctx, state, std, messages)
}

func (c *restoreCommand) sendQueue(ctx context.Context, state *archive.State, std Streams, summary io.Writer) error {
	queue, err := state.Queue(c.Vhost, c.Queue)
	if err != nil {
		return err
	}
	delayed, err := state.Delayed(queue)
	if err != nil {
		return err
	}
	api, err := c.checkTarget(ctx, std)
	if err != nil {
		return err
	}
	restored, err := uploadWritten(
		func(w io.Writer) error { return queue.Write(w, progressOn(c.messages(std))) },
		func(r io.Reader) (adminapi.Restored, error) { return api.RestoreQueue(ctx, c.Vhost, c.Into, r) })
	switch status := adminapi.Status(err); {
	case err == nil:
		_ = printLine(summary, "restored queue %s as of %s into %s: messages %d", c.Queue, state.Point(), c.Into, restored.Messages)
		if delayed > 0 {
			return exitError{1, fmt.Errorf("%d delayed messages were left out, because they had not reached queue %s yet; "+
				"only a restore of the whole cluster includes them", delayed, c.Queue)}
		}
		return nil
	case status == http.StatusNotFound && err.Error() == "Not Found":
		return errors.New("the cluster cannot restore a single queue: upgrade every node")
	case status == http.StatusUnauthorized, status/100 == 4 && adminapi.Status(c.findDestination(ctx, api)) == http.StatusNotFound:
		return err
	}
	return exitError{1, fmt.Errorf("the restore failed: %w; if it has created queue %q, delete that and repeat the command",
		explainTransfer(ctx, err), c.Into)}
}

// uploadWritten sends what write produces.
func uploadWritten(write func(io.Writer) error, upload func(io.Reader) (adminapi.Restored, error)) (adminapi.Restored, error) {
	r, w := io.Pipe()
	var writing sync.WaitGroup
	var cause error
	writing.Go(func() {
		cause = write(w)
		w.CloseWithError(cause)
	})
	body := bufio.NewReader(r)
	_, _ = body.Peek(1) // planning an export can take longer than a node waits for data
	restored, err := upload(body)
	_ = r.Close()
	writing.Wait()
	if cause != nil && (err == nil || !errors.Is(cause, io.ErrClosedPipe) && adminapi.Status(err) == 0) {
		err = cause
	}
	return restored, err
}
