package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// figure is one measured value.
type figure struct {
	metric string
	value  float64
}

type row struct{ scenario, metric string }

type cell struct {
	row
	system string
}

// table collects samples. Rows and systems appear in the order of their first sample.
type table struct {
	progress io.Writer // receives every sample
	rows     []row
	systems  []string
	samples  map[cell][]float64 // one per round
}

// add records the figures of one system in one round.
func (t *table) add(scenario, system string, figures ...figure) {
	if t.samples == nil {
		t.samples = map[cell][]float64{}
	}
	if !slices.Contains(t.systems, system) {
		t.systems = append(t.systems, system)
	}
	var texts []string
	for _, f := range figures {
		c := cell{row{scenario, f.metric}, system}
		if !slices.Contains(t.rows, c.row) {
			t.rows = append(t.rows, c.row)
		}
		t.samples[c] = append(t.samples[c], f.value)
		texts = append(texts, f.metric+" "+bench.FormatNumber(f.value))
	}
	fmt.Fprintf(t.progress, "%s, %s: %s\n", system, scenario, strings.Join(texts, "; "))
}

// print writes each system's samples, and the first system's ratios to the others.
func (t *table) print(out io.Writer) error {
	if len(t.rows) == 0 {
		return nil
	}
	first, others := t.systems[0], t.systems[1:]
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	heading := append([]string{"", ""}, t.systems...)
	for _, system := range others {
		heading = append(heading, first+"/"+system)
	}
	fmt.Fprintln(w, strings.Join(heading, "\t"))
	for _, r := range t.rows {
		line := []string{r.scenario, r.metric}
		for _, system := range t.systems {
			line = append(line, summarize(t.samples[cell{r, system}]))
		}
		for _, system := range others {
			line = append(line, summarize(ratios(t.samples[cell{r, first}], t.samples[cell{r, system}])))
		}
		fmt.Fprintln(w, strings.Join(line, "\t"))
	}
	fmt.Fprintln(w, "\nEach cell is the median (minimum–maximum) of the rounds. Ratios are taken within a round.")
	return w.Flush()
}

// ratios divides the samples of the same round, except where the divisor is 0 or missing.
func ratios(dividends, divisors []float64) (all []float64) {
	for i := range min(len(dividends), len(divisors)) {
		if divisors[i] != 0 {
			all = append(all, dividends[i]/divisors[i])
		}
	}
	return all
}

func summarize(values []float64) string {
	if len(values) == 0 {
		return "-"
	}
	return fmt.Sprintf("%s (%s–%s)", bench.FormatNumber(median(values)), bench.FormatNumber(slices.Min(values)),
		bench.FormatNumber(slices.Max(values)))
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
