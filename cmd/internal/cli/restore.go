package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/protocol/backupfile"
)

type restoreCommand struct {
	backupTarget
	From           string `required:"" nonempty:"" placeholder:"LOCATION" help:"Backup file or archive to load: a path, s3://BUCKET/NAME, or - for standard input."`
	Until          string `nonempty:"" placeholder:"TIME" help:"Point of an archive to restore: a time with its zone, such as 2027-01-31T14:05:00Z, @UNIX_SECONDS, '10 minutes ago', or a log index (default: the newest)."`
	Queue          string `nonempty:"" placeholder:"NAME" help:"Restore only the messages of this queue of --vhost, into a cluster that may be in use. Needs --into."`
	Into           string `nonempty:"" placeholder:"NAME" help:"Queue to create for the messages of --queue."`
	HoldLinks      bool   `hidden:"" help:"No effect: a restore always holds shovels and federation links."`
	Replace        bool   `help:"Replace the queues and other definitions of a cluster that is not empty, provided that it holds no messages."`
	ContinueClock  bool   `help:"Continue TTLs, delays and stream retention from the restored point, instead of counting the time since then."`
	Standby        bool   `help:"Keep replaying an archive, and restore it when --promote-file appears."`
	PromoteFile    string `nonempty:"" placeholder:"FILE" help:"File whose creation makes --standby restore the archive."`
	AcceptMismatch bool   `help:"Restore an archive even if the replayed state's hash differs from the cluster's."`
	Yes            bool   `help:"Do not ask before the restore discards the messages in the trash of the cluster."`
	replayFlags
	standbyFlags
}

func (c *restoreCommand) check(command *kong.Context) error {
	switch {
	case (c.Queue == "") != (c.Into == ""):
		return usageErrorf("--queue and --into must be given together")
	case c.Standby != (c.PromoteFile != ""):
		return usageErrorf("--standby and --promote-file must be given together")
	case !c.Standby && c.MetricsAddr != "":
		return usageErrorf("--metrics-addr needs --standby")
	case c.Standby && c.Queue+c.Until != "":
		return usageErrorf("--standby restores the whole cluster at the newest point: omit --queue and --until")
	case c.Queue != "" && (c.Replace || c.ContinueClock):
		return usageErrorf("--queue creates a new queue, whose messages do not expire: omit --replace and --continue-clock")
	case c.Queue != "":
		return nil
	}
	return c.checkScope(command)
}

// Run loads a backup or an archive into a cluster.
func (c *restoreCommand) Run(ctx context.Context, command *kong.Context, std Streams) error {
	if err := c.check(command); err != nil {
		return err
	}
	switch err := c.restore(ctx, std); {
	case err == nil, errors.As(err, new(exitError)):
		return err
	case errors.Is(err, adminapi.ErrOutcomeUnknown):
		return fmt.Errorf("%w; the cluster has loaded all of the backup or none of it; "+
			"run the command again, which is refused if the cluster is no longer empty", err)
	default:
		return fmt.Errorf("nothing was restored: %w", explainArchive(ctx, c.From, err))
	}
}

func (c *restoreCommand) restore(ctx context.Context, std Streams) error {
	defer debug.SetGCPercent(debug.SetGCPercent(replayGCPercent))
	if c.Standby {
		return c.runStandby(ctx, std)
	}
	c.retryReads(c.messages(std))
	in, err := c.openBackup(ctx, c.From, std.In)
	if errors.Is(err, errNotAFile) {
		return c.restoreArchive(ctx, std)
	} else if err != nil {
		return err
	}
	defer in.close()
	if c.Until+c.Chain != "" {
		return usageErrorf("%s is a backup of one moment: --until and --chain need an archive", in.name)
	}
	return c.restoreFile(ctx, in, std)
}

// restoreFile makes the quick checks first: the header, then the target, then the whole file.
func (c *restoreCommand) restoreFile(ctx context.Context, in *backupInput, std Streams) error {
	messages := c.messages(std)
	file, again := rereadable(in.Reader)
	if file == nil {
		file = in
	}
	pipe := interruptible(ctx, file)
	defer pipe.Close()
	var start bytes.Buffer
	var head *backupfile.Reader
	file, err := in.keys.Decrypt(pipe)
	if err == nil {
		head, err = backupfile.NewReader(io.TeeReader(file, &start))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", in.name, err)
	}
	h := head.Header
	file = io.MultiReader(&start, file)
	api, err := c.checkTarget(ctx, std)
	if err != nil {
		return err
	}
	if c.Queue != "" {
		return c.restoreQueueOfFile(ctx, file, h.ExportBytes, std)
	}
	if again != nil { // otherwise only the cluster verifies the backup, before it commits
		if _, err := (&backupInput{Reader: again, name: in.name, keys: in.keys}).check(ctx, messages); err != nil {
			return err
		}
	}
	shown := newProgress(messages, "restoring")
	restored, err := api.Restore(ctx, shown.track(file, h.ExportBytes), c.options())
	if _ = shown.Close(); err != nil {
		return err
	}
	_ = printLine(messages, "restored %s: index %d of cluster %s, messages %d", in.name, h.Index, h.Cluster, restored.Messages)
	noteHeldLinks(std.Err, restored)
	noteRemovals(std.Err, restored)
	return nil
}

func (c *restoreCommand) options() adminapi.RestoreOptions {
	return adminapi.RestoreOptions{Replace: c.Replace, ContinueClock: c.ContinueClock}
}

// checkTarget returns a client of the cluster, unless that would refuse the restore.
func (c *restoreCommand) checkTarget(ctx context.Context, std Streams) (*adminapi.Client, error) {
	api, err := c.admin(ctx)
	if err != nil {
		return nil, err
	} else if c.Queue == "" {
		err = api.CheckRestore(ctx, c.options())
		if c.Standby && strings.HasSuffix(fmt.Sprint(err), "--replace to replace these objects with those of the backup") {
			err = fmt.Errorf("%w; to promote a running standby, write --replace into its promote file", err)
		} else if err == nil {
			err = c.confirmTrash(ctx, api, std)
		}
		return api, err
	}
	if err = api.Get(ctx, adminapi.Path("vhosts", c.Vhost), nil); adminapi.Status(err) == http.StatusNotFound {
		return nil, fmt.Errorf("the cluster has no virtual host %q", c.Vhost)
	} else if err == nil && c.findDestination(ctx, api) == nil {
		return nil, fmt.Errorf("queue %q exists: --into must name a new queue", c.Into)
	}
	return api, err
}

// confirmTrash asks once before the backup's trash replaces messages in the cluster's own. A standby runs
// unattended, and only warns afterwards.
func (c *restoreCommand) confirmTrash(ctx context.Context, api *adminapi.Client, std Streams) error {
	if c.Yes || c.Standby {
		return nil
	}
	var entries []struct{ Messages uint64 }
	if err := api.Get(ctx, adminapi.Path("trash"), &entries); err != nil {
		return err
	}
	var messages uint64
	for _, e := range entries {
		messages += e.Messages
	}
	if messages == 0 {
		return nil
	}
	effect := fmt.Sprintf("discards the %d messages in this cluster's trash", messages)
	if keyboard(std.In) == nil || c.From == standardStream {
		return usageErrorf("nothing was restored: a restore %s; add --yes to accept that", effect)
	}
	c.Yes = true
	return confirm(ctx, std.In, std.Err, "The restore "+effect+". Do you want to continue?")
}

func (c *restoreCommand) findDestination(ctx context.Context, api *adminapi.Client) error {
	return api.Get(ctx, adminapi.Path("queues", c.Vhost, c.Into), nil)
}

// noteHeldLinks names the shovels and upstreams that do not run. --quiet does not hide it.
func noteHeldLinks(w io.Writer, r adminapi.Restored) {
	if r.HeldLinks > 0 {
		_ = printLine(w, "shovels and federation upstreams that are held: %d; start them with warren links release", r.HeldLinks)
	}
	for _, l := range r.Links {
		_ = printLine(w, "  %s %q in vhost %q", l.Component, l.Name, l.Vhost)
	}
	if more := r.HeldLinks - len(r.Links); more > 0 && len(r.Links) > 0 {
		_ = printLine(w, "  and %d more", more)
	}
}

// noteRemovals says which restored messages the cluster removes, and when. --quiet does not hide
// it.
func noteRemovals(w io.Writer, r adminapi.Restored) {
	if r.Expired != nil && *r.Expired > 0 {
		warn(w, fmt.Sprintf("%d messages expire at once, because their TTL has ended since the restored point; "+
			"to keep them, restore into a new cluster with --continue-clock", *r.Expired))
	}
	if r.Exclusive > 0 {
		warn(w, fmt.Sprintf("%d messages of exclusive queues were not restored, because those queues end with their "+
			"connections; to get them, restore such a queue with --queue and --into", r.Exclusive))
	}
	if r.DiscardedTrash > 0 {
		warn(w, fmt.Sprintf("the restore has discarded the %d messages in this cluster's own trash", r.DiscardedTrash))
	}
	h := r.Hold
	if h == nil {
		warn(w, "below feature level 21, the cluster deletes unused queues and trims streams without waiting for "+
			"applications to return: start the consumers now, or restore into an upgraded cluster")
		return
	}
	if h.Objects > 0 {
		_ = printLine(w, "held for 24 hours, until %s; then queues and sessions without a consumer are deleted, and streams "+
			"are trimmed by age, which removes up to %d messages:", h.Until.Format(time.RFC3339), h.Messages)
	}
	for _, x := range h.Removals {
		_ = printLine(w, "  %s %s in vhost %s: messages %d", x.Kind, x.Name, x.Vhost, x.Messages)
	}
	if more := h.Objects - len(h.Removals); more > 0 {
		_ = printLine(w, "  and %d more", more)
	}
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
