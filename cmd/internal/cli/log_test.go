package cli

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// brokenPipe is a writer whose reader has exited.
type brokenPipe struct{}

func (brokenPipe) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

// A node keeps running when the process that reads its log exits, as happens when a log collector
// restarts.
func TestNodeSurvivesClosedLogPipe(t *testing.T) {
	p := startNodeWithStderr(t, brokenPipe{}, append(anyPorts(t.TempDir()), "--log-level", "info")...)
	warren(t, "", "declare", "queue", "q", "--servers", p.native)
	if status := p.stop(); status != 0 {
		t.Error("status", status)
	}
}

func TestBlockedLogOutputDropsLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, out := io.Pipe()
		log := slog.New(slog.NewTextHandler(&logWriter{to: out}, nil))
		start, text := time.Now(), strings.Repeat("x", 1000)
		for i := range 2000 {
			log.Info(text, "line", i)
		}
		if took := time.Since(start); took > time.Second {
			t.Fatalf("logging blocked for %v, want at most 1s", took)
		}
		lines := bufio.NewScanner(in)
		read := func() string { lines.Scan(); return lines.Text() }
		count := 0
		for line := read(); strings.HasSuffix(line, fmt.Sprintf("line=%d", count)); line = read() {
			count++
		}
		if want := fmt.Sprintf("dropped %d log lines because the log output was blocked", 2000-count); count < 900 || lines.Text() != want {
			t.Errorf("after %d lines: %q, want %q", count, lines.Text(), want)
		}
		synctest.Wait()
		go log.Info("again")
		if !strings.Contains(read(), "again") {
			t.Error(lines.Text())
		}
	})
}
