package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	benching "github.com/warrenmq/warren/cmd/internal/bench"
	"github.com/warrenmq/warren/cmd/internal/bench/systems"
)

// compare runs each workload against each system in turn, so that what else the machine does meets all of them alike.
func (b *bench) compare(ctx context.Context, std Streams, workloads []benching.Workload) error {
	all, err := b.systems()
	if err != nil {
		return err
	}
	var names []string
	for _, s := range all {
		names = append(names, s.Name)
	}
	results, failed := b.alternate(ctx, std, workloads, all)
	if len(results) == 0 {
		return failed
	}
	rows := benching.Compare(results, names)
	if b.JSON {
		err = printJSON(std.Out, map[string]any{"table": rows, "results": results})
	} else {
		err = errors.Join(printComparison(std.Out, names, rows), printCoalescing(std.Out, b.CoalesceWrites))
	}
	return errors.Join(err, failed)
}

// alternate returns what was measured, also when it was interrupted, and what failed.
func (b *bench) alternate(ctx context.Context, std Streams, workloads []benching.Workload, all []systems.System) ([]benching.Result, error) {
	var results []benching.Result
	var failed error
	done := 0
	for range b.Repeat {
		for _, w := range workloads {
			for _, s := range all {
				r, err := b.started(ctx, std, s, w)
				if ctx.Err() != nil {
					return results, errors.Join(errors.New("interrupted"), failed)
				}
				line := ""
				if err == nil {
					results = append(results, r)
					line, err = strings.Join(benching.Figures(&r), "; "), r.Failure()
				}
				if err != nil {
					failed = errors.Join(failed, fmt.Errorf("%s %s: %w", s.Name, w.Name, err))
					line = strings.TrimPrefix(line+"; "+oneLine(err), "; ")
				}
				done++
				fmt.Fprintf(std.Err, "%s %d/%d %s %s: %s\n", time.Now().Format(time.TimeOnly), done, b.Repeat*len(workloads)*len(all), s.Name, w.Name, line)
			}
		}
	}
	return results, failed
}

// systems returns Warren over both protocols, and what --against names.
func (b *bench) systems() ([]systems.System, error) {
	if b.Local != 0 || len(b.URL) > 0 || b.User != "" || b.Queue != "" {
		return nil, wrong("--against starts clusters of its own: --local, --url, --user and --queue do not go with it")
	}
	if b.Repeat < 1 {
		return nil, wrong("--repeat %d: it must be at least 1", b.Repeat)
	}
	executable, err := os.Executable()
	if err != nil {
		return nil, err
	}
	all := []systems.System{systems.Warren(executable, systems.Size, true, b.ServeFlag), systems.Warren(executable, systems.Size, false, b.ServeFlag)}
	for _, name := range b.Against {
		peers := []func() (systems.System, error){systems.RabbitMQ}
		switch name {
		case "rabbitmq":
		case "nats":
			peers = []func() (systems.System, error){systems.SyncedNATS, systems.NATS}
		default:
			return nil, wrong("--against %s: there are rabbitmq and nats", name)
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

// printComparison prints a row for each figure. Behind a figure stands how many times better the first system is.
func printComparison(out io.Writer, systems []string, rows []benching.Row) error {
	t := newTable(out, append([]string{"", ""}, systems...)...)
	for i, row := range rows {
		workload := row.Workload
		if i > 0 && workload == rows[i-1].Workload {
			workload = ""
		}
		cells := []any{workload, row.Figure}
		for _, system := range systems {
			value, measured := row.Median[system]
			if !measured {
				cells = append(cells, "-")
				continue
			}
			cell := benching.Short(value)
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
	_, err := fmt.Fprintf(out, "\n(×N): %s is N times better than this.\n", systems[0])
	return err
}
