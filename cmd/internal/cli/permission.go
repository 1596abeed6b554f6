package cli

import (
	"context"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

type setPermission struct {
	target
	Name      string  `arg:"" name:"user" help:"User name."`
	Configure *string `placeholder:"REGEX" help:"Queues and exchanges that the user may declare and delete (default: none)."`
	Write     *string `placeholder:"REGEX" help:"Exchanges that the user may publish to, and destinations it may bind (default: none). The default exchange is amq.default."`
	Read      *string `placeholder:"REGEX" help:"Queues that the user may consume and purge, and exchanges it may bind to (default: none)."`
}

// Run replaces the user's permissions on the virtual host.
func (s *setPermission) Run(ctx context.Context, std Streams) error {
	if s.Configure == nil && s.Write == nil && s.Read == nil {
		return usageErrorf("give at least one of --configure, --write and --read; the pattern '.*' allows every name")
	}
	p := client.Permission{Vhost: s.Vhost, User: s.Name, Configure: orEmpty(s.Configure), Write: orEmpty(s.Write), Read: orEmpty(s.Read)}
	return s.administer(ctx, func(ctx context.Context, conn *client.Connection) error {
		before := findRow(ctx, conn.Permissions, p.User, func(r native.PermissionRow) bool {
			return p == client.Permission{Vhost: r.Vhost, User: r.User, Configure: r.Configure, Write: r.Write, Read: r.Read}
		})
		if err := changeAccess(ctx, conn, std, p.User, func() error { return conn.PutPermission(ctx, p) }); err != nil {
			return err
		}
		noteIfPresent(std.Err, before, "the user already has these permissions")
		return printLine(std.Out, "set permissions of user %s on virtual host %s: configure %s, write %s, read %s",
			p.User, p.Vhost, patternLabel(p.Configure), patternLabel(p.Write), patternLabel(p.Read))
	})
}

type setTopicPermission struct {
	target
	Name     string  `arg:"" name:"user" help:"User name."`
	Exchange string  `arg:"" help:"Topic exchange."`
	Write    *string `placeholder:"REGEX" help:"Routing keys that the user may publish with (default: none)."`
	Read     *string `placeholder:"REGEX" help:"Keys that the user may bind with (default: none)."`
}

// Run replaces the user's topic permission for the exchange.
func (s *setTopicPermission) Run(ctx context.Context, std Streams) error {
	if s.Write == nil && s.Read == nil {
		return usageErrorf("give at least one of --write and --read; the pattern '.*' allows every key")
	}
	p := client.TopicPermission{Vhost: s.Vhost, User: s.Name, Exchange: s.Exchange, Write: orEmpty(s.Write), Read: orEmpty(s.Read)}
	return s.administer(ctx, func(ctx context.Context, conn *client.Connection) error {
		before := findRow(ctx, conn.TopicPermissions, p.User, func(r native.TopicPermissionRow) bool {
			return p == client.TopicPermission{Vhost: r.Vhost, User: r.User, Exchange: r.Exchange, Write: r.Write, Read: r.Read}
		})
		if err := changeAccess(ctx, conn, std, p.User, func() error { return conn.PutTopicPermission(ctx, p) }); err != nil {
			return err
		}
		if ch, err := conn.Channel(ctx); err == nil && findExchange(ctx, ch, p.Exchange) == absent {
			warn(std.Err, "there is no exchange "+p.Exchange+"; the permission restricts only a later exchange of that name")
		}
		noteIfPresent(std.Err, before, "the user already has this topic permission")
		return printLine(std.Out, "set topic permission of user %s for exchange %s on virtual host %s: write %s, read %s",
			p.User, p.Exchange, p.Vhost, patternLabel(p.Write), patternLabel(p.Read))
	})
}

func orEmpty(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}

// patternLabel returns a pattern, or a label for the empty pattern, which allows nothing.
func patternLabel(pattern string) string {
	if pattern == "" {
		return "(none)"
	}
	return pattern
}

type deletePermission struct {
	target
	Name string `arg:"" name:"user" help:"User name."`
}

// Run removes the user's access to the virtual host.
func (d *deletePermission) Run(ctx context.Context, std Streams) error {
	return d.administer(ctx, func(ctx context.Context, conn *client.Connection) error {
		if err := changeAccess(ctx, conn, std, d.Name, func() error { return conn.DeletePermission(ctx, d.Vhost, d.Name) }); err != nil {
			return err
		}
		return printLine(std.Out, "removed permissions of user %s on virtual host %s", d.Name, d.Vhost)
	})
}

type deleteTopicPermission struct {
	target
	Name     string `arg:"" name:"user" help:"User name."`
	Exchange string `arg:"" optional:"" help:"Topic exchange."`
	All      bool   `help:"Remove the user's topic permissions for all exchanges of the virtual host."`
}

// Run removes the topic permission. That widens the user's access, so a missing exchange name does
// not mean all exchanges.
func (d *deleteTopicPermission) Run(ctx context.Context, std Streams) error {
	if d.All == (d.Exchange != "") {
		return usageErrorf("give either an exchange or --all")
	}
	return d.administer(ctx, func(ctx context.Context, conn *client.Connection) error {
		if err := conn.DeleteTopicPermission(ctx, d.Vhost, d.Name, d.Exchange); err != nil {
			return err
		}
		if d.All {
			return printLine(std.Out, "removed all topic permissions of user %s on virtual host %s", d.Name, d.Vhost)
		}
		return printLine(std.Out, "removed topic permission of user %s for exchange %s on virtual host %s", d.Name, d.Exchange, d.Vhost)
	})
}

type listPermissions struct{ listFlags }

// Run lists the permissions.
func (l *listPermissions) Run(ctx context.Context, command *kong.Context, std Streams) error {
	fetch := inVhost(&l.listFlags, command, (*client.Connection).Permissions, func(r native.PermissionRow) string { return r.Vhost })
	return l.administer(ctx, rowPrinter(&l.listFlags, std.Out, fetch,
		[]string{"VHOST", "USER", "CONFIGURE", "WRITE", "READ"}, func(r native.PermissionRow) []any {
			return []any{r.Vhost, r.User, patternLabel(r.Configure), patternLabel(r.Write), patternLabel(r.Read)}
		}))
}

type listTopicPermissions struct{ listFlags }

// Run lists the topic permissions.
func (l *listTopicPermissions) Run(ctx context.Context, command *kong.Context, std Streams) error {
	fetch := inVhost(&l.listFlags, command, (*client.Connection).TopicPermissions, func(r native.TopicPermissionRow) string { return r.Vhost })
	return l.administer(ctx, rowPrinter(&l.listFlags, std.Out, fetch,
		[]string{"VHOST", "USER", "EXCHANGE", "WRITE", "READ"}, func(r native.TopicPermissionRow) []any {
			return []any{r.Vhost, r.User, r.Exchange, patternLabel(r.Write), patternLabel(r.Read)}
		}))
}
