package cli

import (
	"fmt"
	"io"

	loadgen "github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// phaseTime is the format of the times at which the phases of a day begin and end.
const phaseTime = "15:04:05.000"

// printDays prints one row per phase and system.
func printDays(out io.Writer, rows []loadgen.DayRow) error {
	number := func(n float64) string {
		if n == 0 {
			return "-"
		}
		return loadgen.FormatNumber(n)
	}
	t := newTable(out, "PHASE", "SYSTEM", "SECONDS", "P50 MS", "P99 MS", "MAX MS", "P99/IDLE", "P99/RABBITMQ", "FREED MB/S", "")
	for i, r := range rows {
		phase, note := r.Phase, ""
		if i > 0 && phase == rows[i-1].Phase {
			phase = ""
		}
		if r.NotFreed > 0 {
			note = fmt.Sprintf("space not freed in %d of %d rounds", r.NotFreed, r.Rounds)
		}
		t.row(phase, r.System, number(r.Seconds), number(r.P50), number(r.P99), number(r.Max),
			number(r.ToIdle), number(r.ToRabbitMQ), number(r.FreedMBPerSecond), note)
	}
	if err := t.flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(out, "\nMAX MS is the latency of the slowest message. FREED MB/S is per node. Lower ratios are better.")
	return err
}
