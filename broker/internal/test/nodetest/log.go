package nodetest

import (
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/server"
)

// Log collects the log lines of all nodes. The zero value is ready for concurrent use.
type Log struct {
	mu    sync.Mutex
	lines []string // guarded by mu
}

// Capture makes a node write to the log. Pass it to Start.
func (l *Log) Capture(c *server.Config) { c.Logger = slog.New(slog.NewTextHandler(l, nil)) }

// Write records one line.
func (l *Log) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

// String returns all lines.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines, "")
}

// Count returns the number of lines that contain all parts.
func (l *Log) Count(parts ...string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) }) {
			n++
		}
	}
	return n
}
