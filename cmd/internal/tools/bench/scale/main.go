// Command scale looks for costs that grow faster than the work, and for work that stalls unrelated
// clients. It runs each case on a local three-node cluster at a base size and at ten times that
// size, and checks the case's result. ../scripts/scale builds and runs it, and CONTRIBUTING.md describes
// its output.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	defaultSize = 10_000
	minSize     = 10
	factor      = 10 // the ratio of the two sizes
)

// settings holds the flags.
type settings struct {
	warren  string        // absolute path of the executable
	size    int           // the base size
	rounds  int           // samples of a case that is quick and can be repeated
	timeout time.Duration // limit for each case and each setup
	window  time.Duration // how long the nodes must be idle to count as finished

	unlimited bool // the tenant cases set no limits
}

func main() {
	// A collection in this process would delay the probe, and count as a stall of the cluster.
	debug.SetGCPercent(400)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "scale:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out, progress io.Writer) error {
	s := settings{window: 250 * time.Millisecond}
	flags := flag.NewFlagSet("scale", flag.ExitOnError)
	flags.StringVar(&s.warren, "warren", "", "Warren binary to measure")
	flags.IntVar(&s.size, "size", defaultSize, "the base size N; the cases run at N and 10 N, and sizing at 10 N")
	flags.IntVar(&s.rounds, "rounds", 3, "number of samples of a case that is quick and can be repeated")
	flags.DurationVar(&s.timeout, "timeout", 5*time.Minute, "limit for each case and each setup")
	flags.BoolVar(&s.unlimited, "unlimited", false, "run the tenant cases without their vhost limits")
	flags.Usage = func() {
		fmt.Fprint(flags.Output(), "Usage: scale [FLAG…] [CASE… | sizing]\n\nFlags:\n")
		flags.PrintDefaults()
		printCases(flags.Output())
	}
	_ = flags.Parse(args) // exits on error
	switch {
	case s.warren == "":
		return errors.New("-warren is required")
	case s.size < minSize || s.rounds < 1 || s.timeout <= 0:
		return fmt.Errorf("-size must be at least %d, and -rounds and -timeout must be positive", minSize)
	}
	var err error
	if s.warren, err = filepath.Abs(s.warren); err != nil {
		return err
	}
	if slices.Equal(flags.Args(), []string{"sizing"}) {
		costs, err := measureSizing(ctx, s, factor*s.size)
		return errors.Join(err, printSizing(out, costs))
	}
	selected, err := selectCases(flags.Args())
	if err != nil {
		return err
	}
	var results []result
	for _, f := range selected {
		for _, n := range []int{s.size, factor * s.size} {
			results = append(results, f.run(ctx, s, n, progress)...)
		}
	}
	return errors.Join(printResults(out, results), failures(results), ctx.Err())
}

// fixture is a cluster's initial state, and the cases that share it. They run in the order given,
// and each must work whichever of the earlier ones ran.
type fixture struct {
	flags func(settings) []string               // returns flags for the nodes; may be nil
	setup func(*cluster, context.Context) error // may be nil
	cases []benchCase
}

// benchCase is one measured operation. run returns an error if the cluster's answer is wrong.
type benchCase struct {
	name, about string
	run         func(*cluster, context.Context) (sample, error)
}

var fixtures = []fixture{topology, exclusiveQueues, smallQueues, delayedMessages, scheduledJobs, largeNative, largeAMQP, tenants, fairKeys}

// selectCases returns the fixtures with only the named cases, or all of them if there are no names.
// A name also selects the cases whose names continue it with a hyphen.
func selectCases(names []string) ([]fixture, error) {
	if len(names) == 0 {
		return fixtures, nil
	}
	var selected []fixture
	used := map[string]bool{}
	for _, f := range fixtures {
		f.cases = slices.DeleteFunc(slices.Clone(f.cases), func(c benchCase) bool {
			wanted := false
			for _, name := range names {
				if c.name == name || strings.HasPrefix(c.name, name+"-") {
					wanted, used[name] = true, true
				}
			}
			return !wanted
		})
		if len(f.cases) > 0 {
			selected = append(selected, f)
		}
	}
	for _, name := range names {
		if !used[name] {
			return nil, fmt.Errorf("unknown case %q; flags go first, sizing runs alone, and -h lists the cases", name)
		}
	}
	return selected, nil
}

// run runs the cases at size n on a new cluster. A case that fails does not stop the others.
func (f fixture) run(ctx context.Context, s settings, n int, progress io.Writer) (results []result) {
	c, errSetup := f.start(ctx, s, n)
	if errSetup == nil {
		defer c.stop()
	}
	for _, bc := range f.cases {
		if ctx.Err() != nil {
			break
		}
		r := result{name: bc.name, size: n, err: errSetup}
		if errSetup == nil {
			limited, cancel := context.WithTimeout(ctx, s.timeout)
			if r.err = inOrder(limited, c.findLeader, c.calibrate); r.err == nil {
				r.sample, r.err = bc.run(c, limited)
			}
			cancel()
		}
		fmt.Fprintln(progress, time.Now().Format(time.TimeOnly), r)
		results = append(results, r)
	}
	return results
}

func (f fixture) start(ctx context.Context, s settings, n int) (*cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	var flags []string
	if f.flags != nil {
		flags = f.flags(s)
	}
	c, err := startCluster(ctx, s, n, flags)
	if err != nil {
		return nil, fmt.Errorf("start the cluster: %w", err)
	}
	if f.setup != nil {
		if err := f.setup(c, ctx); err != nil {
			c.stop()
			return nil, fmt.Errorf("set up: %w", err)
		}
	}
	return c, nil
}
