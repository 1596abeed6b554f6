package main

import (
	"io"
	"strings"
	"testing"
)

// The ratio of the medians would be 1.5. The machine's speed changes between these rounds.
func TestTableTakesRatiosWithinARound(t *testing.T) {
	samples := &table{progress: io.Discard}
	for _, round := range [][2]float64{{100, 200}, {400, 800}, {300, 100}} {
		samples.add("kill", warren, figure{"gap", round[0]}, figure{"lost", 0})
		samples.add("transfer", warren, figure{"gap", 7})
		samples.add("kill", rabbitMQ, figure{"gap", round[1]}, figure{"lost", 0})
	}
	var out strings.Builder
	if err := samples.print(&out); err != nil {
		t.Fatal(err)
	}
	want := "warren rabbitmq warren/rabbitmq " +
		"kill gap 300 (100–400) 200 (100–800) 0.50 (0.50–3.00) " +
		"kill lost 0 (0–0) 0 (0–0) - " +
		"transfer gap 7.00 (7.00–7.00) - - "
	if got := strings.Join(strings.Fields(out.String()), " "); !strings.HasPrefix(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
