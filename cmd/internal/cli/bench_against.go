package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	loadgen "github.com/warrenmq/warren/cmd/internal/bench"
	"github.com/warrenmq/warren/cmd/internal/bench/systems"
)

// compare runs each workload against each system in turn, so that background load on the machine
// affects all systems alike, and prints the comparison.
func (b *bench) compare(ctx context.Context, std Streams, workloads []loadgen.Workload) error {
	all, err := b.systems()
	if err != nil {
		return err
	}
	var names []string
	for _, s := range all {
		names = append(names, s.Name)
	}
	results, failed := b.runRounds(ctx, std, workloads, all)
	if len(results) == 0 {
		return failed
	}
	rows := loadgen.Compare(results, names)
	if b.JSON {
		err = printJSON(std.Out, map[string]any{"table": rows, "results": results})
	} else {
		err = errors.Join(printComparison(std.Out, names, rows), printCoalescing(std.Out, b.CoalesceWrites))
	}
	return errors.Join(err, failed)
}

// runRounds runs all rounds of a comparison. It returns the results collected so far even if it is
// interrupted or some runs fail.
func (b *bench) runRounds(ctx context.Context, std Streams, workloads []loadgen.Workload, all []systems.System) ([]loadgen.Result, error) {
	var results []loadgen.Result
	var failed error
	done := 0
	for range b.Repeat {
		for _, w := range workloads {
			for _, s := range all {
				r, err := b.runOnNewCluster(ctx, std, s, w)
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
				done++
				system := strings.TrimSpace(s.Name + " " + r.Version)
				fmt.Fprintf(std.Err, "%s %d/%d %s %s: %s\n", time.Now().Format(time.TimeOnly), done, b.Repeat*len(workloads)*len(all), system, w.Name, line)
			}
		}
	}
	return results, failed
}

// systems returns Warren over both protocols, followed by the brokers named by --against.
func (b *bench) systems() ([]systems.System, error) {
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
		all = append(all, systems.Warren(systems.WarrenOptions{Executable: executable, Size: systems.Size, AMQP: amqp, Flags: b.ServeFlag}))
	}
	for _, name := range b.Against {
		peers := []func() (systems.System, error){systems.RabbitMQ}
		switch name {
		case "rabbitmq":
		case "nats":
			peers = []func() (systems.System, error){systems.SyncedNATS, systems.NATS}
		default:
			return nil, usageErrorf("--against %s: unknown broker; choose rabbitmq or nats", name)
		}
		for _, find := range peers {
			s, err := find()
			if err != nil {
				return nil, err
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
