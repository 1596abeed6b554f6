package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

const (
	// stallTarget is the confirm latency that an unrelated publisher should stay below.
	stallTarget = 250 * time.Millisecond

	// minRatioCPU is the least CPU time at the base size that stands out from the baseline's noise.
	minRatioCPU = 5 * time.Millisecond
)

// result is the outcome of a case at one size.
type result struct {
	name string
	size int
	sample
	err error
}

func milliseconds(d time.Duration) string { return bench.FormatNumber(d.Seconds() * 1e3) }

func mebibytes(bytes int64) string { return bench.FormatNumber(float64(bytes) / (1 << 20)) }

func (r result) stallText() string {
	switch {
	case r.stall == 0:
		return "-"
	case r.stall >= stallTarget:
		return milliseconds(r.stall) + " !"
	}
	return milliseconds(r.stall)
}

// remark returns the error or the note, on one line.
func (r result) remark() string {
	if r.err != nil {
		return "FAILED: " + strings.Join(strings.Fields(r.err.Error()), " ")
	}
	return r.note
}

// String returns the result as a line of progress.
func (r result) String() string {
	return strings.TrimSuffix(fmt.Sprintf("%s at %d: CPU ms %s; peak MiB %s; worst confirm ms %s; %s",
		r.name, r.size, milliseconds(r.cpu), mebibytes(r.peak), r.stallText(), r.remark()), "; ")
}

// printResults writes a table in which the two sizes of a case are adjacent.
func printResults(out io.Writer, results []result) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "CASE\tN\tCPU MS\t10X/1X\tELAPSED MS\tPEAK MIB\tGROWTH MIB\tWORST CONFIRM MS\tNOTE")
	row := func(r result, ratio string) {
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", r.name, r.size, milliseconds(r.cpu), ratio,
			milliseconds(r.elapsed), mebibytes(r.peak), mebibytes(r.growth), r.stallText(), r.remark())
	}
	for i, base := range results {
		sameCase := func(r result) bool { return r.name == base.name }
		if slices.ContainsFunc(results[:i], sameCase) {
			continue
		}
		row(base, "")
		later := results[i+1:]
		if j := slices.IndexFunc(later, sameCase); j >= 0 {
			row(later[j], ratio(base, later[j]))
		}
	}
	fmt.Fprintf(w, "\nCPU is the total of three nodes, and memory is the largest RSS of one. ! marks %v or more.\n", stallTarget)
	return w.Flush()
}

func ratio(base, tenfold result) string {
	if base.err != nil || tenfold.err != nil || base.cpu < minRatioCPU {
		return "-"
	}
	return fmt.Sprintf("%.1f", float64(tenfold.cpu)/float64(base.cpu))
}

// failures returns an error that names the results with an error, or nil if there are none.
func failures(results []result) error {
	var names []string
	for _, r := range results {
		if r.err != nil {
			names = append(names, fmt.Sprintf("%s at %d", r.name, r.size))
		}
	}
	if names == nil {
		return nil
	}
	return errors.New("failed: " + strings.Join(names, ", "))
}

func printCases(out io.Writer) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nCases (route selects every route-… case, and so on):")
	for _, f := range fixtures {
		for _, c := range f.cases {
			fmt.Fprintf(w, "  %s\t%s\n", c.name, c.about)
		}
	}
	_ = w.Flush()
}
