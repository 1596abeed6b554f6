package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/units"
	"github.com/warrenmq/warren/cmd/internal/remote/archive"
)

type archiveCommand struct {
	Archiver runArchiver   `cmd:"" name:"run" help:"Copy a running cluster's backups and log to a directory or S3, until interrupted."`
	List     listArchive   `cmd:"" help:"Show the periods that an archive can restore, and its gaps. This needs neither a cluster nor a key."`
	Verify   verifyArchive `cmd:"" help:"Replay an archive without a cluster, and compare the result with the cluster's state hashes. It fails unless the newest point can be restored."`
	Keygen   createKey     `cmd:"" help:"Write a new private key for --identity-file, and print its public key for --encrypt-to."`
}

type chainFlag struct {
	Chain string `nonempty:"" placeholder:"ID" help:"Use only this chain of the archive, or only the cluster with this ID and those recovered from it. A standby also follows later chains."`
}

// replayFlags holds the flags for replaying an archive.
type replayFlags struct {
	chainFlag
	workDirFlag
	sourceFlags
}

func (f *replayFlags) openArchive(location string, stdin io.Reader, messages io.Writer) (*archive.Reader, error) {
	if err := f.readKeys(stdin); err != nil {
		return nil, err
	}
	f.retryReads(messages)
	store, err := f.openStore(location, sseFlags{})
	return &archive.Reader{Store: store, Keys: f.keys, Chain: f.Chain, WorkDir: f.WorkDir, Progress: progressOn(messages)}, err
}

// replayGCPercent keeps a replay's heap small. It is mostly bodies, which are cheap to collect.
const replayGCPercent = 25

// explainArchive adds the location to the error for a missing archive.
func explainArchive(ctx context.Context, location string, err error) error {
	if errors.Is(err, archive.ErrEmpty) {
		return fmt.Errorf("%w at %s: give the location that the archiver has in --to", err, location)
	}
	return explainTransfer(ctx, err)
}

type listArchive struct {
	Location string `arg:"" nonempty:"" help:"Directory or s3://BUCKET/PREFIX."`
	JSON     bool   `name:"json" help:"Print the chains as JSON."`
	chainFlag
	s3Flags
}

// Run prints the archive's ranges.
func (c *listArchive) Run(ctx context.Context, std Streams) error {
	c.retryReads(std.Err)
	store, err := c.openStore(c.Location, sseFlags{})
	if err != nil {
		return err
	}
	list, err := archive.List(ctx, store, c.Chain)
	if err != nil {
		return explainArchive(ctx, c.Location, err)
	} else if c.JSON {
		return printJSON(std.Out, list)
	}
	for _, chain := range list {
		warnAll(std.Err, chain.Problems)
		if chain.Cold != "" {
			warn(std.Err, chain.Cold)
		}
	}
	return printRanges(std.Out, list)
}

func printRanges(out io.Writer, list archive.Catalog) error {
	t := newTable(out, "CLUSTER", "CHAIN", "FROM", "TO", "INDEXES", "BASES", "SIZE")
	show := func(p archive.Point) string { return p.Time.Format(time.RFC3339) }
	ends := map[string]archive.Point{} // by cluster
	for _, c := range list {
		for _, r := range c.Ranges {
			if r.To.Time.Before(r.From.Time) { // the time of a base is rounded up
				r.To.Time = r.From.Time
			}
			end, follows := ends[c.Cluster]
			if follows && r.From.Time.After(end.Time) {
				t.row(c.Cluster, "(gap)", show(end), show(r.From), "-", "-", "-")
			}
			if r.To.Time.After(end.Time) {
				ends[c.Cluster] = r.To
			}
			t.row(c.Cluster, c.ID, show(r.From), show(r.To), fmt.Sprintf("%d-%d", r.From.Index, r.To.Index), r.Bases,
				units.FormatSize(uint64(r.Bytes)))
		}
	}
	return t.flush()
}

type verifyArchive struct {
	Location    string `arg:"" nonempty:"" help:"Directory or s3://BUCKET/PREFIX."`
	Quiet       bool   `help:"Print no progress."`
	AcceptNoLog bool   `help:"Succeed even if the newest chain has only bases, as with --log-every 0."`
	replayFlags
}

// Run replays the archive, and fails unless it is intact and its newest point can be restored.
func (c *verifyArchive) Run(ctx context.Context, std Streams) error {
	reader, err := c.openArchive(c.Location, std.In, std.Err)
	if err != nil {
		return err
	}
	reader.AcceptNoLog = c.AcceptNoLog
	if c.Quiet {
		reader.Progress = nil
	}
	defer debug.SetGCPercent(debug.SetGCPercent(replayGCPercent))
	var report archive.Report
	list, err := archive.List(ctx, reader.Store, c.Chain)
	if err == nil {
		report, err = reader.Verify(ctx, list)
	}
	if err != nil {
		return fmt.Errorf("could not verify %s: %w", c.Location, explainArchive(ctx, c.Location, err))
	}
	for _, problem := range report.Problems {
		_ = printLine(std.Err, "%s", problem)
	}
	if report.Failure != nil {
		_ = printLine(std.Err, "%v", report.Failure)
		return fmt.Errorf("%s failed verification", c.Location)
	}
	if len(report.Problems) > 0 {
		return fmt.Errorf("%s failed verification, but its newest point can be restored", c.Location)
	}
	if err := printRanges(std.Out, list); err != nil {
		return err
	}
	return printLine(std.Out, "%s is a valid archive: bases %d, log objects %d, matching state hashes %d", c.Location,
		report.Bases, report.LogObjects, report.Hashes)
}

type createKey struct {
	File string `arg:"" nonempty:"" help:"File to create, readable only by its owner."`
}

// Run never replaces a file, which may be the only key to an archive.
func (c *createKey) Run(std Streams) error {
	content, public, err := archive.NewKey()
	if err != nil {
		return err
	}
	f, err := os.OpenFile(c.File, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(c.File))
	}
	return printLine(std.Out, "%s", public)
}
