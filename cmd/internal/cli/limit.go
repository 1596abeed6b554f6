package cli

import (
	"context"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/units"
	"github.com/warrenmq/warren/protocol/native"
)

// limited says whose a limit is.
type limited struct {
	ForUser string `nonempty:"" placeholder:"NAME" help:"A limit of this user, on all virtual hosts; without it the virtual host's."`
}

func (l *limited) of(vhost string) string {
	if l.ForUser != "" {
		return "user " + l.ForUser
	}
	return "virtual host " + vhost
}

type setLimit struct {
	target
	limited
	Name  string `arg:"" help:"max-connections, max-queues, max-bytes or max-publish-rate; of a user max-connections, max-channels or max-publish-rate."`
	Value string `arg:"" help:"The limit: a whole number, or for max-bytes a size like 1GB."`
}

// Run sets the limit.
func (s *setLimit) Run(ctx context.Context, std Streams) error {
	value, err := units.Int(s.Value, 64)
	if err != nil && s.Name == "max-bytes" {
		value, err = units.Size(s.Value)
	}
	if err != nil {
		return wrong("%s: %w", s.Name, err)
	}
	if value < 0 {
		return wrong("%d: a limit is at least 0; warren delete limit takes one away", value)
	}
	return s.with(ctx, func(ctx context.Context, conn *client.Connection) error {
		if err := conn.PutLimit(ctx, client.Limit{User: s.ForUser, Name: s.Name, Value: value}); err != nil {
			return err
		}
		return printLine(std.Out, "%s of %s is %d", s.Name, s.of(s.Vhost), value)
	})
}

type deleteLimit struct {
	target
	limited
	Name string `arg:"" help:"Name of the limit."`
}

// Run takes the limit away.
func (d *deleteLimit) Run(ctx context.Context, std Streams) error {
	return d.with(ctx, func(ctx context.Context, conn *client.Connection) error {
		if err := conn.DeleteLimit(ctx, d.ForUser, d.Name); err != nil {
			return err
		}
		return printLine(std.Out, "%s has no %s", d.of(d.Vhost), d.Name)
	})
}

type listLimits struct{ listing }

// Run lists limits.
func (l *listLimits) Run(ctx context.Context, std Streams) error {
	return rows(ctx, &l.listing, std.Out, (*client.Connection).Limits, []string{"OF", "NAME", "LIMIT", "VALUE"}, func(r native.LimitRow) []any {
		if r.User != "" {
			return []any{"user", r.User, r.Name, r.Value}
		}
		return []any{"vhost", r.Vhost, r.Name, r.Value}
	})
}
