package bench

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Metric is a quantity by which systems are compared.
type Metric struct {
	Name          string
	lowerIsBetter bool
	value         func(*Result) float64 // returns NaN if the metric was not measured
}

var (
	confirmed    = Metric{"confirmed/s", false, func(r *Result) float64 { return r.ConfirmedPerSecond }}
	consumed     = Metric{"consumed/s", false, func(r *Result) float64 { return r.ConsumedPerSecond }}
	confirmP50   = Metric{"confirm p50, ms", true, func(r *Result) float64 { return r.ConfirmMS.P50 }}
	confirmP99   = Metric{"confirm p99, ms", true, func(r *Result) float64 { return r.ConfirmMS.P99 }}
	endP50       = Metric{"end-to-end p50, ms", true, func(r *Result) float64 { return r.EndToEndMS.P50 }}
	endP99       = Metric{"end-to-end p99, ms", true, func(r *Result) float64 { return r.EndToEndMS.P99 }}
	gap          = Metric{"max confirm gap, ms", true, func(r *Result) float64 { return r.GapMS }}
	publisherGap = Metric{"max confirm gap of one publisher, ms", true, func(r *Result) float64 { return r.PublisherGapMS }}
	lost         = Metric{"lost", true, func(r *Result) float64 { return float64(r.Lost) }}
	restarted    = Metric{"restart to first message, ms", true, func(r *Result) float64 { return r.RestartMS }}
	cpu          = Metric{"server CPU, µs/message", true, server(func(s *ServerUsage) float64 { return s.CPUPerMessage })}
	cores        = Metric{"server CPU, cores", true, server(func(s *ServerUsage) float64 { return s.Cores })}
	written      = Metric{"write amplification", true, server(func(s *ServerUsage) float64 { return s.WrittenRatio })}
	memory       = Metric{"total RSS, MiB", true, server(func(s *ServerUsage) float64 { return s.ResidentMiB })}
	cpuPerMiB    = Metric{"server CPU, ms/MiB", true, func(r *Result) float64 { return cpu.value(r) / 1e3 * (1 << 20) / float64(r.Load.Size) }}
	share        = Metric{"share consumed, %", false, func(r *Result) float64 { return 100 * r.ConsumedPerSecond / max(r.ConfirmedPerSecond, 1) }}
)

// releasedNames maps a metric's display name to its name in the JSON report, where the two differ.
// The JSON names must not change, because scripts select rows by them.
var releasedNames = map[string]string{
	endP50.Name:       "end to end p50, ms",
	endP99.Name:       "end to end p99, ms",
	gap.Name:          "longest time without a confirm, ms",
	publisherGap.Name: "the same of the worst publisher, ms",
	cpu.Name:          "server CPU, µs a message",
	cores.Name:        "server cores busy",
	written.Name:      "bytes written a payload byte",
	memory.Name:       "memory of all nodes, MiB",
}

func server(of func(*ServerUsage) float64) func(*Result) float64 {
	return func(r *Result) float64 {
		if r.Servers == nil {
			return math.NaN()
		}
		return of(r.Servers)
	}
}

// metrics lists the metrics reported for each workload, most important first.
var metrics = map[string][]Metric{
	"w1":   {confirmed, cpu},
	"w1b":  {confirmed, cpu, written},
	"w1c":  {confirmed, cpu, written},
	"w1d":  {confirmed, cpu, written},
	"w2":   {consumed, cpu},
	"w2b":  {consumed, cpu, written},
	"w2c":  {consumed, cpu, written, cpuPerMiB},
	"w2d":  {consumed, cpu, written, cpuPerMiB},
	"w3":   {confirmP50, confirmP99, cpu},
	"w4":   {consumed, cpu},
	"w5":   {endP50, endP99, cores},
	"w6":   {gap, publisherGap, lost},
	"w7":   {memory, restarted},
	"w8":   {consumed, cpu},
	"w9":   {consumed, cpu},
	"w10b": {confirmed, cpuPerMiB, written},
	"w10c": {confirmed, cpuPerMiB, written},
	"w10d": {confirmed, cpuPerMiB, written},
	"w11":  {confirmed, written},
	"p1":   {confirmed, consumed, share, endP50},
	"p10":  {confirmed, consumed, share, endP50},
	"p100": {confirmed, consumed, share, endP50},
	"p250": {confirmed, consumed, share, endP50},
	"":     {confirmed, consumed, cpu, written},

	"light": {endP50, endP99},
}

var neighbourRate = Metric{"neighbour's messages/s", false, func(r *Result) float64 { return r.NeighbourPerSecond }}

// The metrics of patterns.
var (
	operations   = Metric{"operations/s", false, func(r *Result) float64 { return r.Operations.PerSecond }}
	operationP50 = Metric{"p50, ms", true, func(r *Result) float64 { return r.Operations.LatencyMS.P50 }}
	operationP99 = Metric{"p99, ms", true, func(r *Result) float64 { return r.Operations.LatencyMS.P99 }}
	operationCPU = Metric{"server CPU, µs/operation", true, cpu.value}
	leaderCPU    = Metric{"leader CPU, % of a core", true, func(r *Result) float64 { return r.IdleCPU.Leader }}
	followerCPU  = Metric{"follower CPU, % of a core", true, func(r *Result) float64 { return r.IdleCPU.Follower }}
)

// reported returns the metrics of a result's workload.
func (r *Result) reported() []Metric {
	all, p50 := metrics[r.Workload], confirmP50
	switch {
	case r.Load.Neighbour != nil:
		return []Metric{endP50, endP99, neighbourRate}
	case r.Load.Day != nil:
		return []Metric{endP50, endP99}
	case r.IdleCPU != nil:
		return []Metric{leaderCPU, followerCPU}
	case r.Operations != nil:
		all, p50 = []Metric{operations, operationP50, operationP99, operationCPU}, operationP50
	}
	if r.FsyncDelayMS == 0 || r.Load.Window != 1 {
		return all
	}
	inSeries := Metric{"fsyncs in series", true, func(r *Result) float64 { return p50.value(r) / r.FsyncDelayMS }}
	return append(slices.Clip(all), inSeries)
}

// Row compares the systems on one metric of one workload.
type Row struct {
	Workload string             `json:"workload"`
	Figure   string             `json:"figure"` // identifies the metric; see releasedNames
	Label    string             `json:"-"`      // names the metric in text output
	Median   map[string]float64 `json:"median"` // per system; absent if not measured
	// Ratio is the factor by which the first system is better than each other system.
	Ratio map[string]float64 `json:"ratio"`
}

// Compare returns one row per workload and metric, in the order in which the workloads ran. It
// leaves days to CompareDays.
func Compare(results []Result, systems []string) []Row {
	var rows []Row
	done := map[string]bool{}
	for _, r := range results {
		if done[r.Workload] || r.Load.Day != nil {
			continue
		}
		done[r.Workload] = true
		for _, f := range r.reported() {
			rows = append(rows, compare(results, systems, r.Workload, f))
		}
		if r.Workload == "w11" && done["w10b"] {
			rows = append(rows, compare(results, systems, r.Workload, writtenAgainst(compare(results, systems, "w10b", written))))
		}
	}
	return rows
}

// writtenAgainst divides a system's write amplification by its median with one queue.
func writtenAgainst(oneQueue Row) Metric {
	return Metric{"written, against one queue", true, func(r *Result) float64 {
		return written.value(r) / cmp.Or(oneQueue.Median[r.System], math.NaN())
	}}
}

func compare(results []Result, systems []string, workload string, f Metric) Row {
	row := Row{Workload: workload, Figure: cmp.Or(releasedNames[f.Name], f.Name), Label: f.Name,
		Median: map[string]float64{}, Ratio: map[string]float64{}}
	for _, system := range systems {
		var values []float64
		for _, r := range results {
			if r.Workload != workload || r.System != system {
				continue
			}
			if value := f.value(&r); !math.IsNaN(value) {
				values = append(values, value)
			}
		}
		if len(values) > 0 {
			row.Median[system] = median(values)
		}
	}
	first := row.Median[systems[0]]
	for _, system := range systems[1:] {
		better, other := first, row.Median[system]
		if f.lowerIsBetter {
			better, other = other, better
		}
		if better > 0 && other > 0 {
			row.Ratio[system] = better / other
		}
	}
	return row
}

// median sorts values, which must not be empty, and returns their median.
func median(values []float64) float64 {
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

// FormatMetrics returns the metrics of a result in human-readable form.
func FormatMetrics(r *Result) []string {
	var all []string
	for _, f := range r.reported() {
		if value := f.value(r); !math.IsNaN(value) {
			all = append(all, f.Name+" "+FormatNumber(value))
		}
	}
	return all
}

// FormatNumber formats n with at most two decimals, and fewer if three digits suffice.
func FormatNumber(n float64) string {
	switch {
	case n >= 100 || n == 0:
		return fmt.Sprintf("%.0f", n)
	case n >= 10:
		return fmt.Sprintf("%.1f", n)
	}
	return fmt.Sprintf("%.2f", n)
}
