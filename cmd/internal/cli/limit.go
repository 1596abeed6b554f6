package cli

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/units"
	"github.com/warrenmq/warren/protocol/native"
)

var errNegativeLimit = errors.New("a limit cannot be negative; use warren delete limit to remove one")

// limitScope selects whether a limit belongs to a user or to the virtual host.
type limitScope struct {
	ForUser string `nonempty:"" placeholder:"NAME" help:"Select this user's limit instead of the virtual host's."`
}

func (l *limitScope) describe(vhost string) string {
	if l.ForUser != "" {
		return "user " + l.ForUser
	}
	return "virtual host " + vhost
}

// holds reports whether a row is the named limit of the user or the virtual host.
func (l *limitScope) holds(r native.LimitRow, vhost, name string) bool {
	return r.Name == name && r.User == l.ForUser && (l.ForUser != "" || r.Vhost == vhost)
}

// limitName is the argument that names a limit. The node validates it, because it may know more.
type limitName struct {
	Name string `arg:"" values:"max-connections,max-queues,max-channels,max-bytes,max-publish-rate,max-stored-bytes,max-exchanges,max-bindings,max-consumers,max-topology-bytes,max-shovels,max-transaction-copies,max-messages" help:"Limit name: max-connections, max-channels or max-publish-rate; for a virtual host also max-queues, max-exchanges, max-bindings, max-consumers, max-shovels, max-messages, max-bytes (bodies), max-stored-bytes (whole messages), max-topology-bytes or max-transaction-copies."`
}

type setLimit struct {
	target
	limitScope
	limitName
	Value string `arg:"" help:"Limit value: an integer, or a size such as 1GB for a limit on bytes."`
}

// Run sets the limit.
func (s *setLimit) Run(ctx context.Context, std Streams) error {
	value, err := units.Int(s.Value, 64)
	if err != nil && strings.HasSuffix(s.Name, "-bytes") {
		value, err = units.Size(s.Value)
	}
	if err != nil {
		return usageErrorf("%s: %w", s.Name, err)
	}
	if value < 0 {
		return usageErrorf("%d: %w", value, errNegativeLimit)
	}
	return s.request(ctx, func(ctx context.Context, conn *client.Connection) error {
		before := findRow(ctx, conn.Limits, "", func(r native.LimitRow) bool { return s.holds(r, s.Vhost, s.Name) && r.Value == value })
		if err := conn.PutLimit(ctx, client.Limit{User: s.ForUser, Name: s.Name, Value: value}); err != nil {
			return err
		}
		if s.ForUser != "" && findRow(ctx, conn.Users, s.ForUser, isUser(s.ForUser)) == absent {
			warn(std.Err, "there is no user "+s.ForUser+"; the limit applies only to a token, an LDAP user or a later user of that name")
		}
		noteIfPresent(std.Err, before, "the limit already has this value")
		return printLine(std.Out, "set %s of %s to %d", s.Name, s.describe(s.Vhost), value)
	})
}

type deleteLimit struct {
	target
	limitScope
	limitName
}

// Run removes the limit.
func (d *deleteLimit) Run(ctx context.Context, std Streams) error {
	return d.request(ctx, func(ctx context.Context, conn *client.Connection) error {
		before := findRow(ctx, conn.Limits, "", func(r native.LimitRow) bool { return d.holds(r, d.Vhost, d.Name) })
		if err := conn.DeleteLimit(ctx, d.ForUser, d.Name); err != nil {
			return err
		}
		if before == absent {
			return printLine(std.Out, "%s has no limit %s; nothing was removed", d.describe(d.Vhost), d.Name)
		}
		return printLine(std.Out, "removed %s of %s", d.Name, d.describe(d.Vhost))
	})
}

type listLimits struct{ listFlags }

// Run lists limits.
func (l *listLimits) Run(ctx context.Context, command *kong.Context, std Streams) error {
	fetch := inVhost(&l.listFlags, command, (*client.Connection).Limits, func(r native.LimitRow) string {
		return cmp.Or(r.Vhost, l.Vhost) // a user's limit applies in every virtual host
	})
	return printRows(ctx, &l.listFlags, std.Out, fetch, []string{"SCOPE", "NAME", "LIMIT", "VALUE"}, func(r native.LimitRow) []any {
		if r.User != "" {
			return []any{"user", r.User, r.Name, r.Value}
		}
		return []any{"vhost", r.Vhost, r.Name, r.Value}
	})
}
