package simulation

import (
	"context"
	"log/slog"
	"strings"
	"sync"
)

// differences notes what nodes say of states that differ. They mend that, so it would not be seen at the end.
type differences struct {
	slog.Handler
	said *said
}

type said struct {
	mu    sync.Mutex // guards lines
	lines []string
}

func (d differences) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelError || d.Handler.Enabled(ctx, level)
}

func (d differences) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError && strings.Contains(r.Message, "differ") {
		line := r.Message
		r.Attrs(func(a slog.Attr) bool { line += " " + a.String(); return true })
		d.said.mu.Lock()
		d.said.lines = append(d.said.lines, line)
		d.said.mu.Unlock()
	}
	if !d.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return d.Handler.Handle(ctx, r)
}

func (d differences) WithAttrs(attrs []slog.Attr) slog.Handler {
	return differences{d.Handler.WithAttrs(attrs), d.said}
}

func (d differences) WithGroup(name string) slog.Handler {
	return differences{d.Handler.WithGroup(name), d.said}
}
