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

// closed is the end of a pipe whose reader has gone.
type closed struct{}

func (closed) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

// TestANodeOutlivesTheReaderOfItsLog, as when that is restarted.
func TestANodeOutlivesTheReaderOfItsLog(t *testing.T) {
	p := startLogging(t, closed{}, append(anyPorts(t.TempDir()), "--log-level", "info")...)
	warren(t, "", "declare", "queue", "q", "--servers", p.native)
	if status := p.stop(); status != 0 {
		t.Error("status", status)
	}
}

// TestNobodyReadsTheLog: a node goes on when the other end of its standard error stands still.
func TestNobodyReadsTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, out := io.Pipe()
		log := slog.New(slog.NewTextHandler(&steadyLog{to: out}, nil))
		start, text := time.Now(), strings.Repeat("x", 1000)
		for i := range 2000 {
			log.Info(text, "line", i)
		}
		if took := time.Since(start); took > time.Second {
			t.Fatalf("the node stood still for %v", took)
		}
		lines := bufio.NewScanner(in)
		read := func() string { lines.Scan(); return lines.Text() }
		count := 0
		for line := read(); strings.HasSuffix(line, fmt.Sprintf("line=%d", count)); line = read() {
			count++
		}
		if want := fmt.Sprintf("%d lines are missing here: nobody read the log", 2000-count); count < 900 || lines.Text() != want {
			t.Errorf("after %d lines: %q, want %q", count, lines.Text(), want)
		}
		synctest.Wait()
		go log.Info("again")
		if !strings.Contains(read(), "again") {
			t.Error(lines.Text())
		}
	})
}
