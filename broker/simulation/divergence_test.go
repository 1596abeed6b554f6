package simulation

import (
	"context"
	"log/slog"
	"strings"
	"sync"
)

// divergenceHandler collects the nodes' error logs about diverged states. The nodes repair a
// divergence, so comparing the final states would not reveal it.
type divergenceHandler struct {
	slog.Handler
	log *divergenceLog
}

type divergenceLog struct {
	mu    sync.Mutex // guards lines
	lines []string
}

func (d divergenceHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelError || d.Handler.Enabled(ctx, level)
}

func (d divergenceHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError && strings.Contains(r.Message, "differ") {
		line := r.Message
		r.Attrs(func(a slog.Attr) bool { line += " " + a.String(); return true })
		d.log.mu.Lock()
		d.log.lines = append(d.log.lines, line)
		d.log.mu.Unlock()
	}
	if !d.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return d.Handler.Handle(ctx, r)
}

func (d divergenceHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return divergenceHandler{d.Handler.WithAttrs(attrs), d.log}
}

func (d divergenceHandler) WithGroup(name string) slog.Handler {
	return divergenceHandler{d.Handler.WithGroup(name), d.log}
}
