package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/protocol/backupfile"
)

type restoreCommand struct {
	backupTarget
	From string `required:"" nonempty:"" placeholder:"FILE" help:"Backup file to load, or - for standard input."`
}

// Run loads a backup into an empty cluster.
func (c *restoreCommand) Run(ctx context.Context, command *kong.Context, std Streams) error {
	if err := c.checkScope(command); err != nil {
		return err
	}
	in, err := openBackup(c.From, std.In)
	if err != nil {
		return err
	}
	defer in.close()
	h, err := c.restore(ctx, in, c.messages(std))
	switch {
	case errors.Is(err, adminapi.ErrOutcomeUnknown):
		return fmt.Errorf("%w; the cluster has loaded all of the backup or none of it; "+
			"run the command again, which is refused if the cluster is no longer empty", err)
	case errors.As(err, new(exitError)):
		return err
	case err != nil:
		return fmt.Errorf("nothing was restored: %w", explainTransfer(ctx, err))
	}
	return printLine(c.messages(std), "restored %s: index %d of cluster %s, messages %d", in.name, h.Index, h.Cluster, h.Messages)
}

// restore makes the quick checks first: the header, then the target, then the whole file.
func (c *restoreCommand) restore(ctx context.Context, in *backupInput, messages io.Writer) (h backupfile.Header, err error) {
	file, again := rereadable(in.Reader)
	if file == nil {
		pipe := interruptible(ctx, in)
		defer pipe.Close()
		file = pipe
	}
	var start bytes.Buffer
	head, err := backupfile.NewReader(io.TeeReader(file, &start))
	if err != nil {
		return h, fmt.Errorf("%s: %w", in.name, err)
	}
	api, err := c.admin(ctx)
	if err == nil {
		err = api.CheckRestore(ctx)
	}
	if err != nil {
		return h, err
	}
	if again != nil { // otherwise only the cluster verifies the backup, before it commits
		if _, err := (&backupInput{Reader: again, name: in.name}).check(ctx, messages); err != nil {
			return h, err
		}
	}
	shown := newProgress(messages, "restoring")
	defer shown.end()
	return head.Header, api.Restore(ctx, shown.track(io.MultiReader(&start, file), head.Header.ExportBytes))
}

// rereadable returns two independent readers of the rest of a regular file, or nil for a pipe.
func rereadable(in io.Reader) (first, second io.Reader) {
	f, ok := in.(*os.File)
	if !ok {
		return nil, nil
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil, nil
	}
	at, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil, nil
	}
	return io.NewSectionReader(f, at, info.Size()-at), io.NewSectionReader(f, at, info.Size()-at)
}
