package cli

import (
	"fmt"
	"io"
	"strings"

	loadgen "github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// printResult prints the human-readable report of one run.
func printResult(out io.Writer, w loadgen.Workload, r loadgen.Result) error {
	if w.Name != "" {
		fmt.Fprintf(out, "%s: %s\n", w.Name, w.About)
	}
	if w.Day != nil {
		return printDays(out, loadgen.CompareDays([]loadgen.Result{r}, []string{r.System}))
	}
	if w.NeedsAMQP() {
		_, err := fmt.Fprintf(out, "%s\n\n", strings.Join(loadgen.FormatMetrics(&r), "; "))
		return err
	}
	t := newTable(out, "", "MSG/S", "P50 MS", "P99 MS", "P99.9 MS", "MAX MS")
	line := func(name string, rate float64, p loadgen.Percentiles) {
		t.row(name, fmt.Sprintf("%.0f", rate), fmt.Sprintf("%.2f", p.P50), fmt.Sprintf("%.2f", p.P99), fmt.Sprintf("%.2f", p.P999), fmt.Sprintf("%.2f", p.Max))
	}
	line("confirmed", r.ConfirmedPerSecond, r.ConfirmMS)
	switch {
	case r.Load.Restart, r.Load.Consumers == 0:
	case r.Load.Backlog > 0:
		t.row("drained", fmt.Sprintf("%.0f", r.ConsumedPerSecond), "-", "-", "-", "-")
	case r.Load.Consumers > 0:
		line("end to end", r.ConsumedPerSecond, r.EndToEndMS)
	}
	if err := t.flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "\npublished %d, confirmed %d, errors %d, longest gap between confirms %.0f ms\n", r.Published, r.Confirmed, r.Errors, r.GapMS)
	if r.Load.AckEach && err == nil {
		_, err = fmt.Fprintf(out, "delivered %d; the queue was not drained\n", r.Delivered)
	} else if r.Load.Consumers > 0 && err == nil {
		_, err = fmt.Fprintf(out, "delivered %d, lost %d, duplicated %d (%d without the redelivered flag)\n", r.Delivered, r.Lost, r.Duplicated, r.Unmarked)
	}
	if r.Load.KillLeader && err == nil {
		_, err = fmt.Fprintf(out, "longest gap between confirms of one publisher %.0f ms, between deliveries to one consumer %.0f ms\n",
			r.PublisherGapMS, r.ConsumerGapMS)
	}
	if n := r.Disconnected; n != nil && (*n > 0 || r.Load.KillLeader) && err == nil {
		_, err = fmt.Fprintf(out, "%d of %d clients had to reconnect\n", *n, r.Load.Publishers+r.Load.Consumers)
	}
	if r.Load.Restart && err == nil {
		_, err = fmt.Fprintf(out, "first message %.0f ms after restarting all nodes\n", r.RestartMS)
	}
	if s := r.Servers; s != nil && err == nil {
		_, err = fmt.Fprintf(out, "servers (%d): CPU %.1f µs/message, %.2f cores, write amplification %.1f, RSS %.0f MiB\n",
			s.Processes, s.CPUPerMessage, s.Cores, s.WrittenRatio, s.ResidentMiB)
	}
	if r.FsyncDelayMS > 0 && r.Load.Window == 1 && err == nil {
		err = printLine(out, "fsyncs in series %.2f", r.ConfirmMS.P50/r.FsyncDelayMS)
	}
	if r.CoalesceWrites != nil && err == nil {
		err = printCoalescing(out, *r.CoalesceWrites)
	}
	if w.Name != "" && err == nil {
		_, err = fmt.Fprintln(out)
	}
	return err
}

// printCoalescing states whether the AMQP client ran with --coalesce-writes.
func printCoalescing(out io.Writer, on bool) error {
	if on {
		return printLine(out, "AMQP client write coalescing: on")
	}
	return printLine(out, "AMQP client write coalescing: off")
}
