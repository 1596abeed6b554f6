//go:build browser

package console

import (
	"encoding/json"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

// pollInterval is how long a view waits before it loads its data again.
const pollInterval = 5 * time.Second

// speedUpPolls divides the delay of the page's timers for the given milliseconds by a factor.
const speedUpPolls = `(interval, factor) => {
	const original = setTimeout;
	window.setTimeout = (f, delay) => original(f, delay === Number(interval) ? delay / factor : delay);
}`

// countPolls returns how often the view's slowest poll ran, or 0. A request counts as a poll if it
// was repeated more than half as often as the most frequent one. Each change of view asks for the
// session.
const countPolls = `() => {
	const requests = performance.getEntriesByType('resource').filter((r) => !r.name.endsWith('/v1/session'));
	const counts = [...Map.groupBy(requests, (r) => r.name).values()].map((same) => same.length);
	const polls = counts.filter((n) => n > 1 && n > Math.max(...counts) / 2);
	return polls.length > 0 ? Math.min(...polls) : 0;
}`

// viewCost holds the measurements made while the console shows one view.
type viewCost struct {
	name, fragment string

	idleCores  []float64 // CPU use of the otherwise idle nodes
	pollRate   []float64 // polls per second meanwhile
	busyCores  []float64 // CPU use of the nodes under w2
	throughput []float64 // deliveries per second
}

// BenchmarkOpenConsole measures what an open console costs three nodes that run workload w2. The
// console uses a follower, which forwards its requests. Each view takes turns with one that makes
// no requests.
//
// VIEW-cpu-% is the CPU time that the view's polls add to idle nodes, as a share of the nodes' CPU
// time under w2. To stand out from the nodes' own activity, the view polls faster for this figure,
// and the result is scaled to the normal interval. That undercounts work whose result a node caches;
// -speedup 1 does not, but is noisier.
//
// VIEW-throughput is the median ratio of w2's deliveries with and without the view, at the normal
// interval. It is noisy, and includes the browser's own use of the machine.
func BenchmarkOpenConsole(b *testing.B) {
	c := startCluster(b, 3)
	c.api("POST", "definitions", benchDefinitions())
	tab := c.open(c.firstFollower())
	none := &viewCost{name: "none", fragment: "#/no-such-view"}
	views := []*viewCost{none, {name: "overview", fragment: "#/"}, {name: "queues", fragment: "#/queues"}}
	for _, v := range views {
		tab.visit(v.fragment) // loads its modules
	}
	takeTurns := func(measure func(*viewCost)) {
		for round := range *benchRounds {
			for i := range views {
				tab.visit(none.fragment)
				measure(views[(round+i)%len(views)])
				tab.until(`() => !document.hidden && !document.querySelector('main .state.error')`)
			}
		}
	}
	tab.eval(speedUpPolls, strconv.FormatInt(pollInterval.Milliseconds(), 10), strconv.Itoa(*benchSpeedup))
	takeTurns(func(v *viewCost) {
		tab.eval(`() => { performance.clearResourceTimings(); performance.setResourceTimingBufferSize(100000) }`)
		before, start, end := c.cpuTime(), time.Now(), time.After(*benchWindow)
		tab.visit(v.fragment)
		<-end
		used, elapsed := (c.cpuTime() - before).Seconds(), time.Since(start).Seconds()
		polls, err := strconv.ParseFloat(tab.eval(countPolls), 64)
		must(b, err)
		if (polls == 0) != (v == none) {
			b.Fatalf("%s polled %v times in %v", v.name, polls, *benchWindow)
		}
		v.idleCores, v.pollRate = append(v.idleCores, used/elapsed), append(v.pollRate, polls/elapsed)
	})
	must(b, tab.page.Reload()) // restores the normal interval
	tab.awaitLoaded()
	takeTurns(func(v *viewCost) {
		tab.visit(v.fragment)
		r := c.runW2()
		v.busyCores, v.throughput = append(v.busyCores, r.Servers.Cores), append(v.throughput, r.ConsumedPerSecond)
	})

	b.ReportMetric(0, "ns/op")
	for _, v := range views {
		b.Logf("%s: idle, %.4f cores at %.1f polls/s; under w2, %.2f cores and %.0f deliveries/s",
			v.name, v.idleCores, v.pollRate, v.busyCores, v.throughput)
		if v == none {
			continue
		}
		var perPoll, ratios []float64
		for round := range *benchRounds {
			perPoll = append(perPoll, (v.idleCores[round]-none.idleCores[round])/v.pollRate[round])
			ratios = append(ratios, v.throughput[round]/none.throughput[round])
		}
		b.ReportMetric(1000*median(perPoll), v.name+"-cpu-ms/poll")
		b.ReportMetric(100*median(perPoll)/pollInterval.Seconds()/median(none.busyCores), v.name+"-cpu-%")
		b.ReportMetric(median(ratios), v.name+"-throughput")
	}
}

// cpuTime returns the CPU time of all nodes so far. It reads the scheduler's count of each thread,
// because that of a process has a resolution of 10 ms, which is more than a request takes.
func (c *cluster) cpuTime() (total time.Duration) {
	for _, p := range c.Processes() {
		used, err := usage.Of([]int{p.PID()})
		must(c.t, err)
		total += used.CPU
	}
	return total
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
