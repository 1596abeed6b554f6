//go:build processes

package main

import (
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/cli"
)

// TestMain lets the test binary act as warren.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && !strings.HasPrefix(os.Args[1], "-") {
		os.Exit(cli.Main(os.Args[1:], cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}))
	}
	m.Run()
}

func tinySettings(t *testing.T) settings {
	if testing.Short() {
		t.Skip("starts processes")
	}
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return settings{warren: self, size: minSize, rounds: 1, timeout: 2 * time.Minute, window: 10 * time.Millisecond}
}

// Each case checks the cluster's answers itself.
func TestCasesAtATinySize(t *testing.T) {
	t.Parallel()
	for _, f := range fixtures {
		t.Run(f.cases[0].name, func(t *testing.T) {
			results := f.run(t.Context(), tinySettings(t), 2*minSize, io.Discard)
			if len(results) != len(f.cases) {
				t.Errorf("got %d results, want %d", len(results), len(f.cases))
			}
			for _, r := range results {
				if r.err != nil || r.peak == 0 || r.stall == 0 && r.name != "restart" {
					t.Error(r)
				}
			}
		})
	}
}

func TestSizingAtATinySize(t *testing.T) {
	costs, err := measureSizing(t.Context(), tinySettings(t), factor*minSize)
	if err != nil || len(costs) == 0 {
		t.Fatalf("got %v, %v", costs, err)
	}
	if first, last := costs[0].before, costs[len(costs)-1].after; first.leader == 0 || last.disk <= first.disk {
		t.Errorf("the footprint went from %+v to %+v, want some memory and more disk", first, last)
	}
}

func TestSelectCases(t *testing.T) {
	selected, err := selectCases([]string{"restart", "route", "route-topic"})
	var names []string
	for _, f := range selected {
		for _, c := range f.cases {
			names = append(names, c.name)
		}
	}
	if want := []string{"route-topic", "route-headers", "restart"}; err != nil || len(selected) != 2 || !slices.Equal(names, want) {
		t.Errorf("got %v in %d fixtures, %v; want %v in 2", names, len(selected), err, want)
	}
	if _, err := selectCases([]string{"restart", "rout"}); err == nil || !strings.Contains(err.Error(), `"rout"`) {
		t.Errorf("got %v, want an error that names the unknown case", err)
	}
}

func TestReport(t *testing.T) {
	const ms = time.Millisecond
	results := []result{
		{"a", 10, sample{cpu: 20 * ms, elapsed: 30 * ms, peak: 3 << 20, growth: 1 << 20, stall: 5 * ms}, nil},
		{"b", 10, sample{cpu: 20 * ms}, nil},
		{"a", 100, sample{cpu: 500 * ms, stall: 300 * ms, note: "a note"}, nil},
		{"b", 100, sample{cpu: 40 * ms}, errors.New("wrong\nanswer")},
	}
	var out strings.Builder
	if err := printResults(&out, results); err != nil {
		t.Fatal(err)
	}
	const want = "a 10 20.0 30.0 3.00 1.00 5.00 a 100 500 25.0 0 0 0 300 ! a note " +
		"b 10 20.0 0 0 0 - b 100 40.0 - 0 0 0 - FAILED: wrong answer"
	if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("got\n%swant the rows %s", &out, want)
	}
	if err := failures(results); err == nil || err.Error() != "failed: b at 100" {
		t.Errorf("got %v, want only the failure of b at 100", err)
	}
}
