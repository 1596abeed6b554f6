package ratelog

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Interval is the period to which a Limiter's Burst applies.
const Interval = 10 * time.Second

// Limiter logs at most Burst messages per Interval and drops the rest. The next logged message
// carries the number of dropped ones in the attribute "left_out". The zero value is ready for use,
// and a Limiter is safe for concurrent use.
type Limiter struct {
	Burst int // messages per Interval; 0 means 1

	mu      sync.Mutex // guards the fields below
	began   time.Time  // start of the current interval
	written int        // messages logged in the current interval
	dropped int        // messages dropped since the last logged one
}

// Warn logs a message at warning level, unless the limit is reached.
func (l *Limiter) Warn(log *slog.Logger, msg string, args ...any) {
	l.write(log, slog.LevelWarn, msg, args)
}

// Info logs a message at info level, unless the limit is reached.
func (l *Limiter) Info(log *slog.Logger, msg string, args ...any) {
	l.write(log, slog.LevelInfo, msg, args)
}

func (l *Limiter) write(log *slog.Logger, level slog.Level, msg string, args []any) {
	l.mu.Lock()
	if now := time.Now(); l.began.IsZero() || now.Sub(l.began) >= Interval {
		l.began, l.written = now, 0
	}
	if l.written >= max(l.Burst, 1) {
		l.dropped++
		l.mu.Unlock()
		return
	}
	dropped := l.dropped
	l.written, l.dropped = l.written+1, 0
	l.mu.Unlock()
	if dropped > 0 {
		args = append(args, "left_out", dropped)
	}
	log.Log(context.Background(), level, msg, args...)
}
