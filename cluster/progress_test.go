package cluster

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
)

// slowFSM blocks its restore and its second entry until their progress has been logged.
type slowFSM struct {
	linesFSM
	awaitLog func(words ...string) // blocks until a log line contains all the words
	once     sync.Once
}

func (s *slowFSM) Restore(r io.ReadCloser) error {
	s.awaitLog("restoring the state", "phase=snapshot", "percent=40", "messages=4", "of=10", "bytes=400")
	return s.linesFSM.Restore(r)
}

func (s *slowFSM) Apply(l *raft.Log) any {
	if strings.HasPrefix(string(l.Data), "second") {
		s.once.Do(func() { s.awaitLog("replaying the log", "phase=log", "percent=50", "entries=1", "of=2") })
	}
	return s.linesFSM.Apply(l)
}

// logBuffer collects log output. It is safe for concurrent use.
type logBuffer struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

func (w *logBuffer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.b.Write(p)
}

func (w *logBuffer) has(words ...string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
lines:
	for line := range strings.Lines(w.b.String()) {
		for _, word := range words {
			if !strings.Contains(line, word) {
				continue lines
			}
		}
		return true
	}
	return false
}

// A slow startup logs its progress every second, first for the snapshot and then for the log.
func TestStartupLogsProgress(t *testing.T) {
	c := soloConfig(t)
	c.SnapshotBytes = 1 << 20
	n := start(t, c)
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	proposeMany(t, n, 0, 3)
	must(t, n.Snapshot())
	for _, entry := range []string{"first", "second"} {
		must(t, n.propose(t, entry))
	}
	n.stop(t)

	log := new(logBuffer)
	awaitLog := func(words ...string) {
		t.Helper()
		eventually(t, strings.Join(words, " "), func() bool { return log.has(words...) })
	}
	c = n.config
	machine := &slowFSM{awaitLog: awaitLog}
	c.FSM, c.Report, c.Logger = machine, machine.report, slog.New(slog.NewTextHandler(log, nil))
	c.Restoring = func() Progress { return Progress{Messages: 4, Of: 10, Bytes: 400, OfBytes: 1000} }
	again, err := Open(c)
	must(t, err)
	defer func() {
		if err := again.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	awaitLog("restored the state", "percent=100", "took=")
	awaitLog("replayed the log", "percent=100", "entries=2", "took=")
}
