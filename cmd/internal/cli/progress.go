package cli

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/units"
	"github.com/warrenmq/warren/cmd/internal/remote/archive"
)

// terminalProgressInterval replaces logProgressInterval on a terminal.
const terminalProgressInterval = 200 * time.Millisecond

// progress reports how much of a stream has been read. On a terminal it rewrites one line;
// elsewhere it prints a line at the start and at each interval. It is safe for concurrent use.
type progress struct {
	verb     string
	terminal bool

	mu          sync.Mutex // guards the fields below
	out         io.Writer  // io.Discard after Close
	done, total uint64
	began, next time.Time
	width       int // of the line on the terminal
}

func newProgress(out io.Writer, verb string) *progress {
	return &progress{verb: verb, terminal: isInteractive(out), out: out}
}

// track returns a reader that reports the bytes read from it, of about total.
func (p *progress) track(from io.Reader, total uint64) io.Reader {
	p.begin(total)
	return io.TeeReader(from, p)
}

// progressOn reports the tasks of an archive.
func progressOn(out io.Writer) archive.Progress {
	return func(verb string, total uint64) io.WriteCloser {
		p := newProgress(out, verb)
		p.begin(total)
		return p
	}
}

func (p *progress) begin(total uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total, p.began = total, time.Now()
	p.show(p.began, p.verb+" "+units.FormatSize(total))
}

// Write counts bytes as done.
func (p *progress) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done = min(p.done+uint64(len(b)), p.total)
	if now := time.Now(); !now.Before(p.next) {
		rate := uint64(float64(p.done) / now.Sub(p.began).Seconds())
		p.show(now, fmt.Sprintf("%s: %s of %s (%d%%), %s/s", p.verb, units.FormatSize(p.done),
			units.FormatSize(p.total), 100*p.done/max(p.total, 1), units.FormatSize(rate)))
	}
	return len(b), nil
}

func (p *progress) show(now time.Time, line string) {
	if p.terminal {
		fmt.Fprintf(p.out, "\r%-*s", p.width, line)
		p.next, p.width = now.Add(terminalProgressInterval), max(p.width, len(line))
	} else {
		fmt.Fprintln(p.out, line)
		p.next = now.Add(logProgressInterval)
	}
}

// Close stops the reports and erases the line on a terminal.
func (p *progress) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.width > 0 {
		fmt.Fprintf(p.out, "\r%s\r", strings.Repeat(" ", p.width))
	}
	p.out = io.Discard
	return nil
}
