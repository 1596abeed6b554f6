package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	loadgen "github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
)

// compare runs each workload against each system in turn, so that background load on the machine
// affects all systems alike, and prints the comparison.
func (b *bench) compare(ctx context.Context, std Streams, workloads []loadgen.Workload) error {
	names, turns, err := b.planRound(workloads)
	if err != nil {
		return err
	}
	results, failed := b.runRounds(ctx, std, repeatRound(turns, b.Repeat))
	if len(results) == 0 {
		return failed
	}
	report := comparison{loadgen.CompareDays(results, names), results, loadgen.Compare(results, names)}
	if b.JSON {
		return errors.Join(printJSON(std.Out, report), failed)
	}
	if len(report.Table) > 0 {
		err = printComparison(std.Out, names, report.Table)
	}
	if len(report.Day) > 0 {
		err = errors.Join(err, printDays(std.Out, report.Day))
	}
	return errors.Join(err, printCoalescing(std.Out, b.CoalesceWrites), failed)
}

// comparison is the JSON report of --against.
type comparison struct {
	Day     []loadgen.DayRow `json:"day,omitempty"`
	Results []loadgen.Result `json:"results"`
	Table   []loadgen.Row    `json:"table"`
}

// turn is one run of a comparison.
type turn struct {
	system   systems.System
	workload loadgen.Workload
}

// classicColumn is RabbitMQ with classic queues, which are not replicated.
const classicColumn = "rabbitmq-classic"

// supported reports whether the column takes part in the workload.
func (t turn) supported() bool {
	switch pattern := t.workload.Pattern; t.system.Name {
	case classicColumn:
		return pattern != "" && pattern != loadgen.Idle
	case "warren", "nats", "nats-synced":
		return !t.workload.NeedsAMQP()
	}
	return true
}

// planRound returns the columns of a comparison and the turns of one round, without those in --skip.
func (b *bench) planRound(workloads []loadgen.Workload) (columns []string, turns []turn, err error) {
	known := map[string]bool{}
	for _, w := range workloads {
		all, err := b.systems(w.Lasting)
		if err != nil {
			return nil, nil, err
		}
		for _, s := range all {
			s.Delays = b.delays()
			cell, shown := s.Name+":"+w.Name, turn{s, w}.supported() && !slices.Contains(b.Skip, s.Name)
			if shown && !slices.Contains(columns, s.Name) {
				columns = append(columns, s.Name)
			}
			if shown && !slices.Contains(b.Skip, cell) {
				turns = append(turns, turn{s, w})
			}
			known[s.Name], known[cell] = true, true
		}
	}
	for _, name := range b.Skip {
		if !known[name] {
			return nil, nil, usageErrorf("--skip %s: no such column or workload; the columns are %s", name, strings.Join(columns, ", "))
		}
	}
	if len(turns) == 0 {
		return nil, nil, usageErrorf("--skip leaves nothing to run")
	}
	return columns, turns, nil
}

// repeatRound returns the turns of n rounds. Every second round reverses the order of the systems
// within each workload, because the first to follow a lighter workload can be a quarter slower.
func repeatRound(round []turn, n int) (turns []turn) {
	var reversed []turn
	first := 0 // of the current workload
	for i, t := range round {
		if t.workload.Name != round[first].workload.Name {
			first = i
		}
		reversed = slices.Insert(reversed, first, t)
	}
	for i := range n {
		turns = append(turns, [2][]turn{round, reversed}[i%2]...)
	}
	return turns
}

// runRounds runs all rounds of a comparison. It returns the results collected so far even if it is
// interrupted or some runs fail.
func (b *bench) runRounds(ctx context.Context, std Streams, turns []turn) ([]loadgen.Result, error) {
	var results []loadgen.Result
	var failed error
	var reused *systems.Cluster
	for i, t := range turns {
		s, w := t.system, t.workload
		var r loadgen.Result
		var err error
		if b.Reuse && strings.HasPrefix(s.Name, "rabbitmq") && !w.KillLeader && !w.Restart && w.Day == nil {
			if reused == nil {
				if reused, err = s.Start(ctx); err != nil {
					return results, errors.Join(err, failed)
				}
				defer reused.Stop()
			}
			r, err = b.runOn(ctx, std, s.Name, reused, w)
		} else {
			r, err = b.runOnNewCluster(ctx, std, s, w)
		}
		if ctx.Err() != nil {
			return results, errors.Join(errors.New("interrupted"), failed)
		}
		line := ""
		if err == nil {
			results = append(results, r)
			line, err = strings.Join(loadgen.FormatMetrics(&r), "; "), r.Failure()
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s %s: %w", s.Name, w.Name, err))
			line = strings.TrimPrefix(line+"; "+oneLine(err), "; ")
		}
		system := strings.TrimSpace(s.Name + " " + r.Version)
		fmt.Fprintf(std.Err, "%s %d/%d %s %s: %s\n", time.Now().Format(time.TimeOnly), i+1, len(turns), system, w.Name, line)
	}
	return results, failed
}

// systems returns Warren over both protocols, followed by the brokers named by --against.
func (b *bench) systems(lasting bool) ([]systems.System, error) {
	if b.Local != 0 || len(b.URL) > 0 || b.User != "" || b.Queue != "" {
		return nil, usageErrorf("--against cannot be combined with --local, --url, --user or --queue")
	}
	if b.Repeat < 1 {
		return nil, usageErrorf("--repeat %d: must be at least 1", b.Repeat)
	}
	executable, err := b.executable()
	if err != nil {
		return nil, err
	}
	var all []systems.System
	for _, amqp := range []bool{true, false} {
		all = append(all, systems.Warren(systems.WarrenOptions{Executable: executable, Size: systems.Size, AMQP: amqp, Lasting: lasting, Flags: b.ServeFlag}))
	}
	if b.driver != nil { // it comes first, and replaces the native protocol
		all[0], all[1] = all[0].With(b.driver), all[0]
	}
	for _, name := range b.Against {
		peers := []func() (systems.System, error){systems.RabbitMQ}
		switch name {
		case "rabbitmq":
		case "nats":
			peers = []func() (systems.System, error){systems.SyncedNATS, systems.NATS}
		case "baseline":
			peers[0] = func() (systems.System, error) {
				path, err := programPath("--baseline", b.Baseline)
				s := systems.Warren(systems.WarrenOptions{Executable: path, Size: systems.Size, AMQP: true, Lasting: lasting, Flags: b.ServeFlag})
				s.Name = name
				return s, err
			}
		default:
			return nil, usageErrorf("--against %s: unknown broker; choose rabbitmq, nats or baseline", name)
		}
		for _, find := range peers {
			s, err := find()
			if err != nil {
				return nil, err
			}
			if name == "rabbitmq" {
				all = append(all, s.With(b.driver))
				s.Name = classicColumn
			}
			all = append(all, s)
		}
	}
	return all, nil
}

// printComparison prints one row per metric. Each value is followed by the factor by which the
// first system is better.
func printComparison(out io.Writer, systems []string, rows []loadgen.Row) error {
	t := newTable(out, append([]string{"", ""}, systems...)...)
	for i, row := range rows {
		workload := row.Workload
		if i > 0 && workload == rows[i-1].Workload {
			workload = ""
		}
		cells := []any{workload, row.Label}
		for _, system := range systems {
			value, measured := row.Median[system]
			if !measured {
				cells = append(cells, "-")
				continue
			}
			cell := loadgen.FormatNumber(value)
			if ratio := row.Ratio[system]; ratio > 0 {
				cell += fmt.Sprintf(" (×%.2g)", ratio)
			}
			cells = append(cells, cell)
		}
		t.row(cells...)
	}
	if err := t.flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "\n(×N): %s is N times better; below 1, it is worse.\n", systems[0])
	return err
}
