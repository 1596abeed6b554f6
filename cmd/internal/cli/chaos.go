package cli

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	testing "github.com/warrenmq/warren/cmd/internal/chaos"
)

type chaos struct {
	Duration time.Duration `default:"1m" help:"How long to do harm; healing, draining and checking take some seconds more."`
	Failover int           `placeholder:"N" help:"Instead: kill the leader N times and measure how long clients wait."`
	Abuse    bool          `help:"Instead: attack all ports while healthy clients work."`
	Seed     uint64        `placeholder:"N" help:"Chooses the harm and what clients do, as an earlier run printed it; without it a new one is drawn."`
	Harm     []string      `placeholder:"KIND,..." help:"Do only such harm, for instance 'kill,clock jump'; without it all there is."`
	Rate     float64       `default:"1000" help:"Publishes a second."`
	Dir      string        `placeholder:"DIR" help:"Where the nodes live, and stay; without it a temporary folder, removed when all is well."`
	Loopback bool          `help:"Connect the nodes by relays on loopback addresses, as is done without root's rights, and not by network namespaces."`
	Target   []string      `sep:"none" placeholder:"amqp://USER:PASSWORD@HOST:PORT/VHOST" help:"Instead of starting nodes: a node of a cluster of any AMQP 0-9-1 broker, or several with several --target. The hooks harm it."`
	Hook     testing.Hooks `embed:"" prefix:"hook-"`
	JSON     string        `name:"json" placeholder:"FILE" help:"Write the report there too."`
}

// check refuses flags that do not go together, and a report that could not be written at the end.
func (c *chaos) check() error {
	switch {
	case len(c.Target) > 0 && (c.Failover != 0 || c.Abuse):
		return wrong("--failover and --abuse need nodes that are started here: they do not go with --target")
	case c.Failover != 0 && c.Abuse:
		return wrong("--failover does not go with --abuse")
	case len(c.Harm) > 0 && (c.Failover != 0 || c.Abuse):
		return wrong("--failover and --abuse do harm of their own: --harm does not go with them")
	case len(c.Target) == 0 && c.Hook != testing.Hooks{}:
		return wrong("the hooks harm what --target names; without it nodes are started, and need none")
	case c.JSON == "":
		return nil
	}
	f, err := os.OpenFile(c.JSON, os.O_CREATE|os.O_WRONLY, 0o666)
	if err != nil {
		return wrong("--json: %w", err)
	}
	return f.Close()
}

// Run succeeds only when everything held.
func (c *chaos) Run(ctx context.Context, std Streams) error {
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
	o := testing.Options{Executable: executable, Duration: c.Duration, Seed: c.Seed, Rate: c.Rate, Harm: c.Harm, Dir: c.Dir, Loopback: c.Loopback, Log: std.Err}
	if len(c.Target) > 0 {
		o.Target = &testing.Target{URLs: c.Target, Hooks: c.Hook}
	}
	if c.Failover != 0 {
		r, err := testing.Failover(ctx, o, c.Failover)
		return c.finish(std, r, r.Finding, err, func() error { return printFailover(std, r) })
	}
	if c.Abuse {
		r, err := testing.Abuse(ctx, o)
		return c.finish(std, r, r.Finding, err, func() error { return printAbuse(std, r) })
	}
	r, err := testing.Run(ctx, o)
	return c.finish(std, r, r.Finding, err, func() error { return printHarm(std, r) })
}

// finish writes a report, prints it and gives the verdict.
func (c *chaos) finish(std Streams, report any, f testing.Finding, err error, print func() error) error {
	if f.Dir != "" {
		fmt.Fprintf(std.Err, "\nthe history of the run, and the data and logs of nodes that it started, are in %s\n", f.Dir)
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
	case len(f.Violations) == 0:
		_, err := fmt.Fprintf(std.Out, "\nclean: everything held (seed %d)\n", f.Seed)
		return err
	}
	fmt.Fprintln(std.Out)
	for _, v := range f.Violations {
		fmt.Fprintln(std.Out, v)
	}
	return fmt.Errorf("%d things did not hold (seed %d)", len(f.Violations), f.Seed)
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

func printHarm(std Streams, r testing.Report) error {
	t := newTable(std.Out, "MESSAGES", "", "FAULTS", "")
	counts := [][2]any{{"published", r.Counts.Published}, {"confirmed", r.Counts.Confirmed}, {"refused", r.Counts.Refused},
		{"delivered", r.Counts.Delivered}, {"redelivered", r.Counts.Redelivered}, {"known to be settled", r.Counts.Acked},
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
	if w := r.FirstDelivery; w.Times > 0 {
		fmt.Fprintf(std.Out, "\nnew consumers waited %.0f ms for a message that was ready, %.0f ms at most (%d times while nothing was harmed)\n", w.Median, w.Max, w.Times)
	}
	if w := r.Standstill; w.Times > 0 {
		fmt.Fprintf(std.Out, "\nnobody got a confirm for %.0f ms, %.0f ms at most, while a node was down or cut off and the others were well (%d times)\n", w.Median, w.Max, w.Times)
	}
	return nil
}

func printFailover(std Streams, r testing.FailoverReport) error { return printGaps(std, r.Gaps) }

func printAbuse(std Streams, r testing.AbuseReport) error {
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

func printGaps(std Streams, gaps []testing.Gap) error {
	t := newTable(std.Out, "LONGEST GAP OF EACH CLIENT", "TIMES", "MIN MS", "MEDIAN MS", "P90 MS", "MAX MS")
	for _, g := range gaps {
		t.row(g.Protocol+" "+g.What, g.Times, fmt.Sprintf("%.0f", g.Min), fmt.Sprintf("%.0f", g.Median), fmt.Sprintf("%.0f", g.P90), fmt.Sprintf("%.0f", g.Max))
	}
	return t.flush()
}
