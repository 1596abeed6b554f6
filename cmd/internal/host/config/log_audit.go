package config

import (
	"context"
	"log/slog"
)

// WithAudit returns a logger that writes the lines of the audit log even if its level is above info.
func WithAudit(log *slog.Logger) *slog.Logger { return slog.New(auditHandler{log.Handler()}) }

type auditHandler struct{ slog.Handler }

func (h auditHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || h.Handler.Enabled(ctx, level)
}

func (h auditHandler) Handle(ctx context.Context, r slog.Record) error {
	wanted := h.Handler.Enabled(ctx, r.Level)
	for a := range r.Attrs {
		wanted = wanted || a.Key == "audit"
	}
	if !wanted {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h auditHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return auditHandler{h.Handler.WithAttrs(attrs)}
}
