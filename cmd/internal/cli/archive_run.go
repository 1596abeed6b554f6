package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/remote/archive"
	"github.com/warrenmq/warren/cmd/internal/remote/objstore"
)

type runArchiver struct {
	backupTarget
	To       string `required:"" nonempty:"" placeholder:"LOCATION" help:"Directory or s3://BUCKET/PREFIX for the archive."`
	StateDir string `required:"" nonempty:"" placeholder:"DIR" help:"Directory for the archiver's position and for objects that await their upload. It needs space for one backup plus --spool-bytes."`
	backupFlags
	BaseEvery   time.Duration `default:"24h" help:"Time between two full backups (bases). A restore replays the log since the last one."`
	LogEvery    time.Duration `default:"5s" help:"Time between two uploads of the log. 0 archives only the bases."`
	Keep        time.Duration `default:"336h" help:"How far back the archive can restore. Older objects are deleted; 0 keeps everything."`
	ChainEvery  time.Duration `default:"10m" help:"Least time between two bases that each begin a new chain after a gap."`
	SpoolBytes  int64         `type:"size" default:"4GiB" help:"Most log to keep in --state-dir while the store is slow or unavailable."`
	MetricsAddr string        `nonempty:"" placeholder:"HOST:PORT" help:"Address on which to serve Prometheus metrics at /metrics, and readiness at /healthz/ready (default: none)."`
	LogFormat   string        `env:"WARREN_LOG_FORMAT" values:"text,json" default:"text" help:"Log format: text, or json, which omits the progress of a base."`
	s3Flags
	sseFlags
}

func (c *runArchiver) check() error {
	if err := c.checkEncryption(true); err != nil {
		return err
	}
	switch {
	case c.BaseEvery < time.Second || c.ChainEvery < time.Second:
		return usageErrorf("--base-every and --chain-every must be at least 1s")
	case c.LogEvery < 0 || c.Keep < 0:
		return usageErrorf("--log-every and --keep must not be negative")
	case c.SpoolBytes < 1<<20:
		return usageErrorf("--spool-bytes must be at least 1MiB")
	case !c.logsJSON() && c.LogFormat != "" && !strings.EqualFold(c.LogFormat, "text"):
		return usageErrorf("--log-format must be text or json")
	case c.To == standardStream:
		return usageErrorf("--to must be a directory or s3://BUCKET/PREFIX")
	}
	if _, err := c.credentials(); err != nil {
		return err
	}
	if _, err := c.givenHTTP(); err != nil {
		return err
	}
	return c.checkTimeout()
}

func (c *runArchiver) logsJSON() bool { return strings.EqualFold(c.LogFormat, "json") }

// Run archives until it is interrupted.
func (c *runArchiver) Run(ctx context.Context, command *kong.Context, std Streams) (err error) {
	std.Err = &logWriter{to: std.Err}
	config := archive.Config{Cluster: &archivedCluster{target: &c.adminTarget, rate: c.Rate}, StateDir: c.StateDir,
		Logger: c.logger(std), Progress: progressOn(c.messages(std)),
		BaseEvery: c.BaseEvery, LogEvery: c.LogEvery, ChainEvery: c.ChainEvery, Keep: c.Keep, SpoolBytes: c.SpoolBytes}
	if c.logsJSON() {
		config.Logger, config.Progress = slog.New(slog.NewJSONHandler(std.Err, c.logOptions())), nil
	}
	if err = c.checkScope(command); err != nil {
		return err
	}
	if err = c.check(); err != nil {
		return err
	}
	if config.Recipients, err = c.recipients(); err != nil {
		return err
	}
	if config.Store, err = c.openStore(c.To, c.sseFlags); err != nil {
		return err
	}
	if config.Location, err = c.location(); err != nil {
		return err
	}
	archiver, err := archive.NewArchiver(config)
	if err != nil {
		return fmt.Errorf("--state-dir: %w", err)
	}
	defer archiver.Close()
	stop, err := serveMetricsAt(c.MetricsAddr, archiver.Metrics())
	if err != nil {
		return err
	}
	defer stop()
	config.Logger.Info("archiving", "to", c.To, "encrypted", !c.NoEncryption)
	return archiver.Run(ctx)
}

// location returns a name of the store that does not depend on the spelling of --to.
func (c *runArchiver) location() (string, error) {
	if !objstore.IsURL(c.To) {
		return filepath.Abs(c.To)
	}
	_, path, _ := strings.Cut(c.To, "://")
	return strings.TrimRight(cmp.Or(c.S3Endpoint, "s3:"), "/") + "//" + strings.Trim(path, "/"), nil
}

// serveMetricsAt serves --metrics-addr, unless that is empty, until stop is called.
func serveMetricsAt(address string, metrics http.Handler) (stop func(), err error) {
	if address == "" {
		return func() {}, nil
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--metrics-addr: %w", err)
	}
	server := httpapi.NewServer(metrics)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // ends with Close
	return func() {
		_ = server.Close()
		serving.Wait()
	}, nil
}

// logger returns the log of a command that runs until it is stopped. --quiet leaves its warnings.
func (t *backupTarget) logger(std Streams) *slog.Logger {
	return slog.New(slog.NewTextHandler(std.Err, t.logOptions()))
}

func (t *backupTarget) logOptions() *slog.HandlerOptions {
	if t.Quiet {
		return &slog.HandlerOptions{Level: slog.LevelWarn}
	}
	return nil
}

// archivedCluster implements archive.Cluster.
type archivedCluster struct {
	target *adminTarget
	rate   int64
	known  atomic.Pointer[adminapi.Client]
}

// open tries the known nodes first, because those in --servers may be down. If that fails, it asks for
// the current members.
func (c *archivedCluster) open(ctx context.Context, get func(*adminapi.Client) (io.ReadCloser, error)) (body io.ReadCloser, err error) {
	if api := c.known.Load(); api != nil {
		if body, err = get(api); err == nil || len(c.target.HTTP) > 0 {
			return body, err
		}
	}
	api, failed := c.target.adminPreferring(ctx, followersFirst)
	if failed != nil {
		return nil, cmp.Or(err, failed)
	}
	c.known.Store(api)
	return get(api)
}

// Backup implements archive.Cluster.
func (c *archivedCluster) Backup(ctx context.Context) (io.ReadCloser, error) {
	body, err := c.open(ctx, func(api *adminapi.Client) (io.ReadCloser, error) { return api.Backup(ctx) })
	if err != nil {
		return nil, explainTransfer(ctx, err)
	}
	return readCloser{&pacedReader{ctx: ctx, from: body, rate: c.rate}, body}, nil
}

// Log implements archive.Cluster.
func (c *archivedCluster) Log(ctx context.Context, from uint64) (io.ReadCloser, error) {
	body, err := c.open(ctx, func(api *adminapi.Client) (io.ReadCloser, error) { return api.Log(ctx, from) })
	if adminapi.Status(err) == http.StatusGone {
		return nil, fmt.Errorf("%w (see --log-retention-bytes)", archive.ErrLogGone)
	}
	return body, err
}
