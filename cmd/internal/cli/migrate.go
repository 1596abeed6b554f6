package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net/url"
	"path/filepath"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/remote/migrate"
)

// maxParallel bounds --parallel. Each shovel has a connection and a window of messages in memory.
const maxParallel = 256

// migrateSource holds the flags that describe the broker to migrate from.
type migrateSource struct {
	From             string `env:"WARREN_FROM" overridable:"" placeholder:"URL" help:"Management URL of the source with an administrator's name, such as http://admin@rabbit:15672. Required. It may include the password."`
	FromPassword     string `env:"WARREN_FROM_PASSWORD" binary:"" overridable:"" placeholder:"PASSWORD" help:"Password for the source, unless the URL has one. Prefer the environment variable, since other users can see flags."`
	FromPasswordFile string `env:"WARREN_FROM_PASSWORD_FILE" overridable:"" placeholder:"FILE" help:"File with the password for the source."`
	FromAMQP         string `name:"from-amqp" env:"WARREN_FROM_AMQP" overridable:"" placeholder:"URL" help:"HOST:PORT or AMQP URL at which Warren's nodes reach the source (default: the host of --from, with the source's AMQP port)."`
	FromCA           string `name:"from-ca" env:"WARREN_FROM_CA" overridable:"" placeholder:"FILE" help:"PEM file with the CAs that sign the source's certificates (default: the system's CAs). For AMQP over TLS, Warren's nodes read the same path."`
}

type migrateCommand struct {
	adminTarget
	migrateSource
	OnlyVhost       []string      `sep:"none" placeholder:"VHOST" help:"Migrate only this virtual host and its users. Repeatable."`
	DryRun          bool          `help:"Report what would be copied and what will differ, without changing anything."`
	DefinitionsOnly bool          `xor:"follow" help:"Copy the definitions, and leave the messages at the source."`
	Follow          bool          `xor:"follow" help:"Keep moving new messages and queues until interrupted."`
	Yes             bool          `help:"Remove the messages from the source without asking."`
	Overwrite       bool          `help:"Replace users, permissions, policies and parameters that differ in Warren."`
	WithShovels     bool          `help:"Copy the source's shovels too. They start at once."`
	WithFederation  bool          `help:"Copy the source's federation upstreams too. Their links start at once."`
	Window          int           `default:"256" placeholder:"N" help:"Messages in flight per queue, which is the most that one failure can duplicate in it."`
	Parallel        int           `default:"16" placeholder:"N" help:"Queues to move at a time."`
	StallTimeout    time.Duration `default:"1m" help:"Give up on a queue that makes no progress, or a broker that is down, for this long."`
	JSON            bool          `name:"json" help:"Print the plan and the result as one JSON object."`

	// URL is a list so that a second one is refused here: the parser's error would quote its password.
	URL []string `arg:"" optional:"" help:"Instead of --from."`
}

// Run reports the plan, asks for confirmation, migrates and prints the counts.
func (c *migrateCommand) Run(ctx context.Context, std Streams, command *kong.Context) error {
	options, err := c.migrateOptions(command)
	if err != nil {
		return err
	}
	if options.Warren, err = c.admin(ctx); err != nil {
		return fmt.Errorf("destination: %w", err)
	}
	m, err := migrate.Prepare(ctx, options)
	if err != nil {
		return unlessInterrupted(ctx, err)
	}
	defer m.Close()
	ask := !c.DryRun && !c.DefinitionsOnly && !c.Yes
	switch {
	case !c.JSON:
		err = printPlan(std.Out, m.Plan, c.DefinitionsOnly)
	case ask:
		err = printPlan(std.Err, m.Plan, c.DefinitionsOnly)
	}
	if err == nil && ask {
		err = confirmDrain(ctx, std, m.Plan)
	}
	if err != nil {
		return err
	}
	var result *migrate.Result
	if !c.DryRun {
		progress := newMigrateProgress(std.Err, c.Follow)
		result, err = m.Run(ctx, progress)
		progress.clear()
		if result == nil {
			return unlessInterrupted(ctx, err)
		}
	}
	return cmp.Or(errors.Join(err, c.printOutcome(std.Out, m.Plan, result)), incomplete(result))
}

func unlessInterrupted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errors.New("interrupted before any message was moved")
	}
	return err
}

// incomplete returns an error if messages, cursors or definitions are left at the source or missing.
func incomplete(r *migrate.Result) error {
	switch {
	case r == nil || r.Complete:
		return nil
	case r.Missing > 0:
		return fmt.Errorf("%d messages are missing in Warren, and %d are left at the source", r.Missing, r.Left)
	case r.Left > 0 && r.Interrupted:
		return fmt.Errorf("interrupted with %d messages left at the source; run the command again to move them", r.Left)
	case r.Left+r.Excluded > 0:
		return fmt.Errorf("%d messages are left at the source", r.Left+r.Excluded)
	case len(r.NotCopied) > 0:
		return fmt.Errorf("%d objects were not copied, starting with %s", len(r.NotCopied), r.NotCopied[0])
	}
	return errors.New("some queues of the source could not be counted")
}

func (c *migrateCommand) migrateOptions(command *kong.Context) (o migrate.Options, err error) {
	o = migrate.Options{Vhosts: c.OnlyVhost, DefinitionsOnly: c.DefinitionsOnly, WithShovels: c.WithShovels,
		WithFederation: c.WithFederation, Overwrite: c.Overwrite, Follow: c.Follow, Window: c.Window, Parallel: c.Parallel,
		Timeout: c.Timeout, Stall: c.StallTimeout}
	if len(c.URL) == 1 && c.From == "" {
		c.From, c.URL = c.URL[0], nil
	}
	switch {
	case len(c.URL) > 0:
		return o, usageErrorf("migrate takes one source: give its URL in --from, and no other arguments")
	case c.From == "":
		return o, usageErrorf("migrate needs the source's management URL in " +
			"--from, for example --from http://admin@rabbit:15672")
	case c.Window < 1 || c.Window > math.MaxUint16:
		return o, usageErrorf("--window %d: must be from 1 to %d", c.Window, math.MaxUint16)
	case c.Parallel < 1 || c.Parallel > maxParallel:
		return o, usageErrorf("--parallel %d: must be from 1 to %d", c.Parallel, maxParallel)
	case c.StallTimeout < time.Second:
		return o, usageErrorf("--stall-timeout %v: must be at least 1s", c.StallTimeout)
	}
	// Ignoring --vhost would drain every vhost for a user who asked for one.
	for _, p := range command.Path {
		if p.Flag == nil || p.Flag.Name != "vhost" || p.Resolved {
			continue
		}
		if len(o.Vhosts) > 0 {
			return o, usageErrorf("to select several virtual hosts, repeat --only-vhost instead of --vhost")
		}
		o.Vhosts = []string{c.Vhost}
	}
	return o, c.migrateSource.read(&o)
}

// read parses the flags and reads the files that they name.
func (s *migrateSource) read(o *migrate.Options) (err error) {
	if o.From, err = migrate.ParseManagementURL(s.From); err != nil {
		return usageErrorf("--from: %w", err)
	}
	if o.From.User, err = s.sourceLogin(o.From.User); err != nil {
		return err
	}
	if s.FromAMQP != "" {
		if o.AMQP, err = migrate.ParseAMQPURL(s.FromAMQP); err != nil {
			return usageErrorf("--from-amqp: %w", err)
		}
	}
	if s.FromCA == "" {
		return nil
	}
	o.TLS = new(tls.Config)
	if o.TLS.RootCAs, _, err = readCAs("--from-ca", s.FromCA); err != nil {
		return err
	}
	o.CAFile, err = filepath.Abs(s.FromCA)
	return err
}

// sourceLogin completes the credentials of the URL, which may be nil.
func (s *migrateSource) sourceLogin(given *url.Userinfo) (*url.Userinfo, error) {
	password, inURL := given.Password()
	direct := origin(s.FromPassword, "WARREN_FROM_PASSWORD")
	file := origin(s.FromPasswordFile, "WARREN_FROM_PASSWORD_FILE")
	var err error
	switch {
	case given.Username() == "" && max(direct, file) == notGiven:
		return url.UserPassword(builtInLogin, builtInLogin), nil
	case given.Username() == "":
		err = usageErrorf("--from needs the user that the password belongs to, as in http://USER@HOST:15672")
	case inURL && max(direct, file) == fromFlag || !inURL && file != notGiven && direct == file:
		err = usageErrorf("the source's password is given twice: use only one of --from, --from-password " +
			"and --from-password-file")
	case inURL:
	case file > direct:
		password, err = readSecretFile("--from-password-file", s.FromPasswordFile)
	default:
		password = s.FromPassword
	}
	return url.UserPassword(given.Username(), password), err
}

// confirmDrain asks on the terminal whether messages may be removed from the source.
func confirmDrain(ctx context.Context, std Streams, plan migrate.Plan) error {
	terminal := keyboard(std.In)
	if terminal == nil {
		return usageErrorf("nothing was changed: moving messages removes them from the source, so confirm " +
			"it with --yes, or use --definitions-only or --dry-run")
	}
	return askToDrain(ctx, terminal, std.Err, plan)
}

func askToDrain(ctx context.Context, keys io.Reader, screen io.Writer, plan migrate.Plan) error {
	return confirm(ctx, keys, screen, "Copy the definitions, and move the messages out of "+plan.URL+"?")
}
