package bench

import (
	"reflect"
	"testing"
)

// Compare reports medians and ratios, both for metrics where higher is better and where lower is.
func TestCompare(t *testing.T) {
	result := func(system string, confirmed, cpu float64) Result {
		return Result{System: system, Workload: "w1", ConfirmedPerSecond: confirmed, Servers: &ServerUsage{CPUPerMessage: cpu}}
	}
	rows := Compare([]Result{result("a", 300, 2), result("b", 100, 8), result("a", 500, 2), result("b", 100, 10), result("a", 400, 1)},
		[]string{"a", "b", "missing"})
	want := []Row{
		{"w1", "confirmed/s", "confirmed/s", map[string]float64{"a": 400, "b": 100}, map[string]float64{"b": 4}},
		{"w1", "server CPU, µs a message", "server CPU, µs/message", map[string]float64{"a": 2, "b": 9}, map[string]float64{"b": 4.5}},
	}
	if !reflect.DeepEqual(rows, want) {
		t.Errorf("%+v", rows)
	}
}

// Every workload has metrics and a description, and passes validation.
func TestWorkloads(t *testing.T) {
	for _, w := range Workloads {
		o := Options{Load: w.Load, Duration: 1, Cluster: noCluster{}}
		if err := o.Check(); err != nil || len(metrics[w.Name]) == 0 || w.About == "" {
			t.Errorf("%s: %v", w.Name, err)
		}
	}
}

type noCluster struct{ Cluster }

func TestFanOutIsComparedWithOneQueue(t *testing.T) {
	result := func(system, workload string, written float64) Result {
		return Result{System: system, Workload: workload, Servers: &ServerUsage{WrittenRatio: written}}
	}
	rows := Compare([]Result{result("a", "w10b", 6), result("a", "w11", 300), result("b", "w11", 3)}, []string{"a", "b"})
	if got := rows[len(rows)-1].Median; !reflect.DeepEqual(got, map[string]float64{"a": 50}) {
		t.Errorf("got %v, want 50 for a, and nothing for b", got)
	}
}
