package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/remote/archive"
	"github.com/warrenmq/warren/cmd/internal/remote/objstore"
	"github.com/warrenmq/warren/protocol/backupfile"
)

// minBackupRate is the lowest --rate, in bytes per second. Below it, socket buffers drain so slowly
// that the node could take the client for stalled.
const minBackupRate = 1 << 20

type backupCommand struct {
	Create createBackup `cmd:"" default:"withargs" help:"Write a backup of a running cluster, with its messages, users and policies. The word create may be omitted: warren backup --to FILE."`
	Verify verifyBackup `cmd:"" help:"Check a backup without a cluster, and show what it holds."`
}

// backupTarget holds the flags that backup and restore share.
type backupTarget struct {
	adminTarget
	Quiet bool `help:"Print neither progress nor a summary."`
}

// checkScope rejects --vhost, which the user may expect to select a part of the cluster.
func (t *backupTarget) checkScope(command *kong.Context) error {
	if hasVhostFlag(command) {
		return usageErrorf("a backup always covers all virtual hosts: omit --vhost")
	}
	return nil
}

// messages returns the writer for progress and the summary.
func (t *backupTarget) messages(std Streams) io.Writer {
	if t.Quiet {
		return io.Discard
	}
	return std.Err
}

// explainTransfer rewrites the errors for an interruption and for a missing route.
func explainTransfer(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted")
	case adminapi.Status(err) == http.StatusNotFound:
		return errors.New("the node has no route for backups: check --http, and upgrade every node")
	}
	return err
}

type createBackup struct {
	backupTarget
	To string `required:"" nonempty:"" placeholder:"FILE" help:"File to write, readable only by its owner, s3://BUCKET/FILE, or - for standard output. An earlier backup is replaced once the new one is verified."`
	backupFlags
	workDirFlag
	s3Flags
	sseFlags
}

// backupFlags holds the flags that backup and the archiver share.
type backupFlags struct {
	Rate         int64    `type:"size" default:"32MiB" help:"Bytes per second at which to read a backup from the cluster, which limits the effect on clients. The minimum is 1MiB; 0 is unlimited."`
	EncryptTo    []string `sep:"none" placeholder:"KEY" help:"Public key to encrypt for, from warren archive keygen or age-keygen. Repeat the flag for several keys, each of which can decrypt."`
	NoEncryption bool     `help:"Store messages and passwords unencrypted. An archive, and a backup to S3, need either this flag or --encrypt-to."`
}

// checkEncryption refuses both choices about encryption, and if one is required, neither.
func (f *backupFlags) checkEncryption(required bool) error {
	if encrypts := len(f.EncryptTo) > 0; encrypts == f.NoEncryption && (encrypts || required) {
		return usageErrorf("give either --encrypt-to KEY or --no-encryption; warren archive keygen FILE creates a key")
	}
	return nil
}

// recipients validates the flags.
func (f *backupFlags) recipients() (archive.Recipients, error) {
	to, err := archive.ParseRecipients(f.EncryptTo)
	if err != nil {
		return to, usageErrorf("--encrypt-to: %w", err)
	}
	if f.Rate != 0 && f.Rate < minBackupRate {
		return to, usageErrorf("--rate %d: must be at least 1MiB, or 0 for no limit", f.Rate)
	}
	return to, nil
}

// Run writes a backup and verifies it as it arrives.
func (c *createBackup) Run(ctx context.Context, command *kong.Context, std Streams) error {
	if err := c.checkScope(command); err != nil {
		return err
	}
	if err := c.checkEncryption(objstore.IsURL(c.To)); err != nil {
		return err
	}
	recipients, err := c.recipients()
	if err != nil {
		return err
	}
	name := streamName(c.To, "standard output")
	out, err := c.open(ctx, std)
	if err != nil {
		return withoutTemporaryName(name, err)
	}
	defer out.discard()
	encrypted, err := recipients.Encrypt(out)
	if err != nil {
		return withoutTemporaryName(name, err)
	}
	held, err := c.download(ctx, encrypted, c.messages(std))
	if err == nil {
		err = encrypted.Close()
	}
	if err == nil {
		err = out.commit()
	}
	if err != nil {
		return fmt.Errorf("the backup failed: %w", explainTransfer(ctx, err))
	}
	return printLine(c.messages(std), "wrote %s: %s", name, held)
}

func (c *createBackup) download(ctx context.Context, out io.Writer, messages io.Writer) (*backupContents, error) {
	api, err := c.adminPreferring(ctx, followersFirst)
	if err != nil {
		return nil, err
	}
	body, err := api.Backup(ctx)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	paced := &pacedReader{ctx: ctx, from: body, rate: c.Rate}
	held, err := checkBackup(io.TeeReader(paced, out), newProgress(messages, "backing up"))
	switch {
	case errors.Is(err, backupfile.ErrTruncated):
		return nil, fmt.Errorf("the node closed the connection, so %w", err)
	case errors.Is(err, backupfile.ErrNotBackup):
		return nil, errors.New("the response is not a backup: check --http")
	}
	return held, withoutTemporaryName(streamName(c.To, "standard output"), err)
}

// backupOutput is where a backup is written. commit ends a complete one; discard is always called.
type backupOutput struct {
	io.Writer
	commit  func() error
	discard func()
}

// open prepares --to. It follows a symbolic link, and writes to a device or a pipe directly.
func (c *createBackup) open(ctx context.Context, std Streams) (backupOutput, error) {
	if objstore.IsURL(c.To) {
		return c.openObject(ctx)
	}
	if c.To == standardStream {
		protectOutput(std)
		return backupOutput{std.Out, func() error { return syncFile(std.Out) }, func() {}}, refuseTerminal(std.Out)
	}
	path := c.To
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return backupOutput{}, err
		}
		if err := refuseTerminal(f); err != nil {
			return backupOutput{}, errors.Join(err, f.Close())
		}
		return backupOutput{f, f.Close, func() { _ = f.Close() }}, nil
	} else if err == nil && info.Size() > 0 {
		if err := c.checkReplaceable(os.Open(path)); err != nil {
			return backupOutput{}, err
		}
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	f, err := atomicfile.Create(path, 0o600)
	if err != nil {
		return backupOutput{}, err
	}
	return backupOutput{f, f.Commit, f.Discard}, nil
}

func refuseTerminal(out io.Writer) error {
	if isInteractive(out) {
		return usageErrorf("a backup is binary and is not written to a terminal: give --to FILE, or redirect the output")
	}
	return nil
}

// openObject writes to a local file first, so that the node does not wait for the store.
func (c *createBackup) openObject(ctx context.Context) (backupOutput, error) {
	store, name, err := c.locateObject(c.To, c.sseFlags)
	if err == nil && name == "" {
		err = usageErrorf("--to %s: add the name of the file, as in s3://BUCKET/warren.backup", c.To)
	}
	if err != nil {
		return backupOutput{}, err
	}
	if old, err := store.Get(ctx, name); err == nil { // the keys may allow only writing
		if err := c.checkReplaceable(old, nil); err != nil {
			return backupOutput{}, err
		}
	}
	dir, err := archive.NewWorkDir(c.WorkDir)
	if err != nil {
		return backupOutput{}, err
	}
	f, err := os.Create(filepath.Join(dir.Path, "backup"))
	if err != nil {
		dir.Close()
		return backupOutput{}, err
	}
	upload := func() error {
		size, err := f.Seek(0, io.SeekCurrent)
		if err != nil {
			return err
		}
		return store.Put(ctx, name, io.NewSectionReader(f, 0, size))
	}
	return backupOutput{f, upload, func() { _ = f.Close(); dir.Close() }}, nil
}

// checkReplaceable protects a file that is not a backup from a mistyped --to, and an encrypted one from
// a forgotten --encrypt-to. It closes the file.
func (c *createBackup) checkReplaceable(old io.ReadCloser, err error) error {
	if err != nil {
		return err
	}
	defer old.Close()
	content, err := archive.Identities{}.Decrypt(old)
	switch {
	case errors.Is(err, archive.ErrNoKey) && len(c.EncryptTo) > 0:
		return nil
	case errors.Is(err, archive.ErrNoKey):
		return fmt.Errorf("%s exists and is encrypted: give --encrypt-to, or choose another name", c.To)
	case err != nil:
		return err
	}
	if _, err := backupfile.NewReader(content); errors.Is(err, backupfile.ErrNotBackup) {
		return fmt.Errorf("%s exists and is not a Warren backup: remove it, or choose another name", c.To)
	}
	return nil
}

// withoutTemporaryName makes a file error name the file that the user asked for.
func withoutTemporaryName(name string, err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok && objstore.IsURL(name) {
		return fmt.Errorf("cannot write in --work-dir: %w", failed)
	} else if ok {
		return fmt.Errorf("cannot write %s: %w", name, failed.Err)
	}
	return err
}

// streamName returns a file's name for messages.
func streamName(file, standard string) string {
	if file == standardStream {
		return standard
	}
	return file
}

// pacedReader limits the rate of reading.
type pacedReader struct {
	ctx  context.Context
	from io.Reader
	rate int64     // bytes per second; 0 is unlimited
	due  time.Time // when the next read may begin
}

// maxPaceCredit is the most lost time that a pacedReader makes up for with a burst.
const maxPaceCredit = 50 * time.Millisecond

func (p *pacedReader) Read(b []byte) (int, error) {
	if p.rate == 0 {
		return p.from.Read(b)
	}
	if wait := time.Until(p.due); wait > 0 {
		if !poll.Sleep(p.ctx, wait) {
			return 0, p.ctx.Err()
		}
	} else if wait < -maxPaceCredit {
		p.due = time.Now().Add(-maxPaceCredit)
	}
	n, err := p.from.Read(b)
	p.due = p.due.Add(time.Duration(n) * time.Second / time.Duration(p.rate))
	return n, err
}
