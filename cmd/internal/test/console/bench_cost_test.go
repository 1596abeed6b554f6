//go:build browser

package console

import (
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/bench"
	"github.com/warrenmq/warren/cmd/internal/bench/usage"
	"github.com/warrenmq/warren/protocol/native"
)

// viewCost holds the measurements made while the console shows one view.
type viewCost struct {
	name, fragment string

	idleCores  []float64 // CPU use of the otherwise idle nodes
	busyCores  []float64 // CPU use of the nodes under w2
	throughput []float64 // deliveries per second
}

// BenchmarkOpenConsole measures what an open console costs three nodes that run workload w2. The
// console uses a follower, which forwards its requests. Each view takes turns with one that makes
// no requests.
//
// VIEW-cpu-% is the CPU time that the view adds to the idle nodes, as a share of their CPU time
// under w2. VIEW-throughput is the median ratio of w2's deliveries with and without the view. It is
// noisy, and includes the browser's own use of the machine.
func BenchmarkOpenConsole(b *testing.B) {
	c := startCluster(b, 3)
	c.api("POST", "definitions", benchDefinitions())
	tab := c.open(c.firstFollower())
	none := &viewCost{name: "none", fragment: "#/no-such-view"}
	views := []*viewCost{none, {name: "overview", fragment: "#/"}, {name: "queues", fragment: "#/queues"}}
	for _, v := range views {
		tab.visit(v.fragment) // loads its modules
	}
	// takeTurns runs measure for each view. A view is opened anew, so a window has as many polls as fit.
	takeTurns := func(measure func(*viewCost)) {
		for round := range *benchRounds {
			for i := range views {
				tab.visit(none.fragment)
				measure(views[(round+i)%len(views)])
				tab.until(`() => !document.hidden && !document.querySelector('main .state.error')`)
			}
		}
	}
	takeTurns(func(v *viewCost) {
		before, start, end := c.cpuTime(), time.Now(), time.After(*benchWindow)
		tab.visit(v.fragment)
		<-end
		v.idleCores = append(v.idleCores, (c.cpuTime()-before).Seconds()/time.Since(start).Seconds())
	})
	takeTurns(func(v *viewCost) {
		tab.visit(v.fragment)
		r := c.runW2()
		v.busyCores, v.throughput = append(v.busyCores, r.Servers.Cores), append(v.throughput, r.ConsumedPerSecond)
	})

	b.ReportMetric(0, "ns/op")
	for _, v := range views {
		b.Logf("%s: cores when idle %.4f, under w2 %.2f; deliveries/s %.0f", v.name, v.idleCores, v.busyCores, v.throughput)
		if v == none {
			continue
		}
		var added, ratios []float64
		for round := range *benchRounds {
			added = append(added, v.idleCores[round]-none.idleCores[round])
			ratios = append(ratios, v.throughput[round]/none.throughput[round])
		}
		b.ReportMetric(100*median(added)/median(none.busyCores), v.name+"-cpu-%")
		b.ReportMetric(median(ratios), v.name+"-throughput")
	}
}

// firstFollower returns the index of a node that is not the leader.
func (c *cluster) firstFollower() int {
	var status native.ClusterStatus
	_, response := c.try(0, "GET", "/v1/cluster", "")
	must(c.t, json.Unmarshal([]byte(response), &status))
	for _, m := range status.Members {
		if m.State == native.StateFollower {
			return slices.Index(c.HTTP(), m.HTTP)
		}
	}
	c.t.Fatalf("no follower in %s", response)
	return 0
}

// cpuTime returns the CPU time of all nodes so far.
func (c *cluster) cpuTime() time.Duration {
	var pids []int
	for _, p := range c.Processes() {
		pids = append(pids, p.PID())
	}
	u, err := usage.Of(pids)
	must(c.t, err)
	return u.CPU
}

// runW2 runs the workload w2 for one window.
func (c *cluster) runW2() (r bench.Result) {
	command := exec.CommandContext(c.t.Context(), os.Getenv("WARREN_BINARY"), "bench", "--workload", "w2", "--json",
		"--duration", benchWindow.String(), "--servers", strings.Join(c.Servers(), ","))
	command.Stderr = os.Stderr
	output, err := command.Output()
	must(c.t, err)
	must(c.t, json.Unmarshal(output, &r))
	if r.Lost+r.Errors > 0 || r.Servers == nil {
		c.t.Fatalf("w2 failed, or could not observe the nodes: %s", output)
	}
	return r
}
