package cli

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	runner "github.com/warrenmq/warren/cmd/internal/tools/chaos"
	"github.com/warrenmq/warren/cmd/internal/tools/driver"
)

type chaos struct {
	Duration time.Duration `default:"1m" help:"How long to inject faults, excluding the final recovery and checks."`
	Failover int           `placeholder:"N" help:"Instead of random faults, kill the leader N times and measure how long clients wait."`
	Abuse    bool          `help:"Instead of random faults, send hostile traffic to every port while normal clients run."`
	Seed     uint64        `placeholder:"N" help:"Seed for faults and client actions, to repeat an earlier run (default: random)."`
	Faults   []string      `aliases:"harm" placeholder:"KIND,..." help:"Inject only these faults, such as 'kill,clock jump' (default: all)."`
	Rate     float64       `default:"1000" help:"Messages to publish per second."`
	Backlog  int           `type:"size" default:"4MiB" help:"Size of a backlog of bodies from 1 KiB to 1 MiB that builds up, lasts and is consumed, in cycles. Not used by --failover, --abuse and --target."`
	Dir      string        `placeholder:"DIR" help:"Keep node data and logs here (default: a temporary directory, removed on success)."`
	Loopback bool          `help:"Connect nodes through loopback relays instead of network namespaces, which require root."`
	TLS      bool          `name:"tls" help:"Require TLS on all ports and a login, and run the clients as a stored user with restricted permissions."`
	Target   []string      `sep:"none" placeholder:"amqp://USER:PASSWORD@HOST:PORT/VHOST" help:"AMQP URL of a node in an existing cluster to test (repeatable). The --hook-* commands inject the faults."`
	TLSCA    string        `name:"tls-ca" placeholder:"FILE" help:"PEM file with the CAs that sign the certificates of amqps:// targets (default: the system's CAs)."`
	Hook     runner.Hooks  `embed:"" prefix:"hook-"`
	JSON     string        `name:"json" placeholder:"FILE" help:"Also write the report to this file as JSON."`
}

// check rejects conflicting flags. It also opens the report file, so that an unwritable path fails
// before the run instead of after it.
func (c *chaos) check() error {
	switch {
	case len(c.Target) > 0 && (c.Failover != 0 || c.Abuse):
		return usageErrorf("--failover and --abuse cannot be combined with --target")
	case c.Failover != 0 && c.Abuse:
		return usageErrorf("--failover cannot be combined with --abuse")
	case len(c.Faults) > 0 && (c.Failover != 0 || c.Abuse):
		return usageErrorf("--faults cannot be combined with --failover or --abuse")
	case len(c.Target) == 0 && c.Hook != runner.Hooks{}:
		return usageErrorf("the --hook-* flags require --target")
	case len(c.Target) > 0 && c.TLS:
		return usageErrorf("--tls cannot be combined with --target; give amqps:// URLs instead")
	case c.TLSCA != "" && (len(c.Target) == 0 || slices.ContainsFunc(c.Target, isPlainAMQP)):
		return usageErrorf("--tls-ca requires --target with amqps:// URLs")
	case c.Backlog < 0 || c.Backlog > 128<<20: // one node's disk is in memory, and grows with it
		return usageErrorf("--backlog must be between 0 and 128MiB")
	case c.JSON == "":
		return nil
	}
	f, err := os.OpenFile(c.JSON, os.O_CREATE|os.O_WRONLY, 0o666)
	if err != nil {
		return usageErrorf("--json: %w", err)
	}
	return f.Close()
}

// Run runs the selected test and fails if any guarantee was violated.
func (c *chaos) Run(ctx context.Context, std Streams, d *driver.Driver) error {
	if d != nil && (len(c.Target) > 0 || c.Failover != 0 || c.Abuse) {
		return usageErrorf("the %s client does not support --target, --failover or --abuse", d.Name)
	}
	if err := c.check(); err != nil {
		return err
	}
	executable, err := os.Executable()
	if err != nil {
		return err
	}
	if c.Seed == 0 {
		c.Seed = uint64(rand.Uint32())
	}
	o := runner.Options{Executable: executable, Duration: c.Duration, Seed: c.Seed, Rate: c.Rate, Faults: c.Faults,
		Backlog: c.Backlog, Dir: c.Dir, Loopback: c.Loopback, TLS: c.TLS, Log: std.Err, Driver: d}
	if len(c.Target) > 0 {
		o.Target = &runner.Target{URLs: c.Target, Hooks: c.Hook}
	}
	if c.TLSCA != "" {
		if o.Target.TLS, err = (&connectTLS{TLSCA: c.TLSCA}).tlsConfig(); err != nil {
			return err
		}
	}
	if c.Failover != 0 {
		r, err := runner.Failover(ctx, o, c.Failover)
		return c.finish(std, r, r.Result, err, func() error { return printFailover(std, r) })
	}
	if c.Abuse {
		r, err := runner.Abuse(ctx, o)
		return c.finish(std, r, r.Result, err, func() error { return printAbuse(std, r) })
	}
	r, err := runner.Run(ctx, o)
	return c.finish(std, r, r.Result, err, func() error { return printFaults(std, r) })
}

// finish writes the JSON report, prints the summary and returns an error if there were violations.
func (c *chaos) finish(std Streams, report any, result runner.Result, err error, print func() error) error {
	if result.Dir != "" {
		fmt.Fprintf(std.Err, "\nthe run's history and any node data and logs are in %s\n", result.Dir)
	}
	if err == nil && c.JSON != "" {
		err = writeJSON(c.JSON, report)
	}
	if err == nil {
		err = print()
	}
	switch {
	case err != nil:
		return err
	case len(result.Violations) == 0:
		_, err := fmt.Fprintf(std.Out, "\nclean: no violations (seed %d)\n", result.Seed)
		return err
	}
	fmt.Fprintln(std.Out)
	for _, v := range result.Violations {
		fmt.Fprintln(std.Out, v)
	}
	return fmt.Errorf("found %d violations (seed %d)", len(result.Violations), result.Seed)
}

func writeJSON(file string, report any) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	if err := printJSON(f, report); err != nil {
		f.Close()
		return err
	}
	return f.Close()
}

func printFaults(std Streams, r runner.Report) error {
	t := newTable(std.Out, "MESSAGES", "", "FAULTS", "")
	counts := [][2]any{{"published", r.Counts.Published}, {"confirmed", r.Counts.Confirmed}, {"refused", r.Counts.Refused},
		{"delivered", r.Counts.Delivered}, {"redelivered", r.Counts.Redelivered}, {"acknowledged", r.Counts.Acked},
		{"transactions", r.Counts.Transactions}}
	faults := slices.Sorted(maps.Keys(r.Faults))
	for i := range max(len(counts), len(faults)) {
		row := []any{"", "", "", ""}
		if i < len(counts) {
			row[0], row[1] = counts[i][0], counts[i][1]
		}
		if i < len(faults) {
			row[2], row[3] = faults[i], r.Faults[faults[i]]
		}
		t.row(row...)
	}
	if err := t.flush(); err != nil {
		return err
	}
	if w := r.FirstDelivery; w.Count > 0 {
		fmt.Fprintf(std.Out, "\ntime to first delivery for new consumers, without faults: median %.0f ms, max %.0f ms (%d samples)\n", w.Median, w.Max, w.Count)
	}
	if w := r.Stall; w.Count > 0 {
		fmt.Fprintf(std.Out, "\nlongest gap between confirms with one node down or partitioned: median %.0f ms, max %.0f ms (%d samples)\n", w.Median, w.Max, w.Count)
	}
	if err := printStreamCounts(std, r.Streams); err != nil || r.Survival == nil {
		return err
	}
	return printSurvival(std, r.Survival)
}

func printStreamCounts(std Streams, streams []runner.StreamCounts) error {
	if len(streams) == 0 {
		return nil
	}
	fmt.Fprintln(std.Out)
	t := newTable(std.Out, "STREAM", "CONFIRMED", "OFFSETS", "DELIVERED", "SUBSCRIPTIONS", "AT CURSOR", "REQUEUED", "OVERTAKEN")
	for _, s := range streams {
		t.row(s.Name, s.Confirmed, s.Offsets, s.Delivered, s.Subscriptions, s.AtCursor, s.Requeued, s.Overtaken)
	}
	return t.flush()
}

func printSurvival(std Streams, s *runner.Survival) error {
	fmt.Fprintf(std.Out, "\n%d AMQP connections that never resend made %d publishes and %d transactions, and got %d deliveries\n",
		s.Connections, s.Counts.Published, s.Counts.Transactions, s.Counts.Delivered)
	if c := s.Counts.Streams; c.Subscriptions > 0 {
		fmt.Fprintf(std.Out, "their streams had %d messages, %d subscriptions (%d resumed at a cursor) and %d deliveries\n",
			c.Messages, c.Subscriptions, c.Resumed, c.Delivered)
	}
	fmt.Fprintf(std.Out, "leader changes: %d; connections survived one %d times (at most %d by one connection)\n",
		s.LeaderChanges, s.Survived, s.MostSurvived)
	if n := s.Native; n != nil {
		fmt.Fprintf(std.Out, "native clients checked %d deliveries of %d messages; subscribers resumed their sessions %d times\n",
			n.Delivered, n.Published, n.Resumed)
		for _, cause := range slices.Sorted(maps.Keys(n.Losses)) {
			fmt.Fprintf(std.Out, "a native client reported a loss %d times because %s\n", n.Losses[cause], cause)
		}
	}
	if len(s.Closed) == 0 {
		return nil
	}
	counts := map[[2]string]int{}
	for _, c := range s.Closed {
		counts[[2]string{c.Reason, c.Fault}]++
	}
	fmt.Fprintln(std.Out)
	t := newTable(std.Out, "CLOSED", "BECAUSE", "FAULT")
	for _, key := range slices.SortedFunc(maps.Keys(counts), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		t.row(counts[key], key[0], key[1])
	}
	return t.flush()
}

func printFailover(std Streams, r runner.FailoverReport) error { return printGaps(std, r.Gaps) }

func printAbuse(std Streams, r runner.AbuseReport) error {
	t := newTable(std.Out, "ATTACKS", "")
	for _, name := range slices.Sorted(maps.Keys(r.Attacks)) {
		t.row(name, r.Attacks[name])
	}
	if err := t.flush(); err != nil {
		return err
	}
	fmt.Fprintln(std.Out)
	return printGaps(std, r.Gaps)
}

func printGaps(std Streams, gaps []runner.Gap) error {
	t := newTable(std.Out, "LONGEST GAP PER CLIENT", "SAMPLES", "MIN MS", "MEDIAN MS", "P90 MS", "MAX MS")
	for _, g := range gaps {
		t.row(g.Protocol+" "+g.Event, g.Count, fmt.Sprintf("%.0f", g.Min), fmt.Sprintf("%.0f", g.Median), fmt.Sprintf("%.0f", g.P90), fmt.Sprintf("%.0f", g.Max))
	}
	return t.flush()
}
