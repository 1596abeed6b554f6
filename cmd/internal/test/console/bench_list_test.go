//go:build browser

package console

import (
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/go-rod/rod/lib/input"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
)

// watchForQueueRows runs before a page's own scripts. firstRows resolves to the time in ms from the
// start of the navigation until a table links to one of the queues.
const watchForQueueRows = `window.firstRows = new Promise((resolve) => {
	new MutationObserver((_, observer) => {
		if (!document.querySelector('td a[href^="#/queues/%2F/` + benchQueuePrefix + `"]')) return;
		observer.disconnect();
		resolve(performance.now());
	}).observe(document, {childList: true, subtree: true});
});`

// BenchmarkQueueList compares how long Warren's console and RabbitMQ's take to show the first rows
// of the queue list, each with its default settings and a single node. "load" opens the list's URL
// as a user who is logged in, and "switch" goes there from another view. The figures are medians.
//
// RABBITMQ_PREFIX may name a conda environment or an unpacked generic Unix archive.
func BenchmarkQueueList(b *testing.B) {
	c := startCluster(b, 1)
	c.api("POST", "definitions", benchDefinitions())
	tabs := [2]*tab{c.open(0), openRabbitMQ(b)}
	var loads, switches [2][]float64
	for _, tab := range tabs {
		_, err := tab.page.EvalOnNewDocument(watchForQueueRows)
		must(b, err)
		timeQueueList(tab) // fills the caches of the browser and the server
	}
	for range *benchVisits {
		for i, tab := range tabs {
			load, change := timeQueueList(tab)
			loads[i], switches[i] = append(loads[i], load), append(switches[i], change)
		}
	}
	b.ReportMetric(0, "ns/op")
	for name, times := range map[string][2][]float64{"load": loads, "switch": switches} {
		b.Logf("%s, ms: Warren %.0f, RabbitMQ %.0f", name, times[0], times[1])
		b.ReportMetric(median(times[0]), name+"-warren-ms")
		b.ReportMetric(median(times[1]), name+"-rabbitmq-ms")
		b.ReportMetric(median(times[1])/median(times[0]), name+"-speedup")
	}
}

// timeQueueList returns the milliseconds until a console shows queues after loading the page, and
// after switching from another view. It leaves the tab blank, so that it uses no CPU.
func timeQueueList(b *tab) (load, change float64) {
	navigate := func(url string) {
		must(b.t, b.page.Navigate(url))
		must(b.t, b.page.WaitLoad())
	}
	milliseconds := func(function string) float64 {
		ms, err := strconv.ParseFloat(b.eval(function), 64)
		must(b.t, err)
		return ms
	}
	navigate("about:blank")
	navigate(b.base + "#/queues")
	load = milliseconds(`() => firstRows`)
	navigate("about:blank")
	navigate(b.base + "#/connections")
	b.until(`() => /no connections/i.test(document.body.innerText)`)
	change = milliseconds(`async () => {
		const start = performance.now();
		location.hash = '#/queues';
		return (await firstRows) - start;
	}`)
	navigate("about:blank")
	return load, change
}

// openRabbitMQ starts a RabbitMQ node with the queues of the benchmarks, and logs in to its UI.
func openRabbitMQ(b *testing.B) *tab {
	scripts := ""
	if prefix := os.Getenv("RABBITMQ_PREFIX"); prefix != "" {
		b.Setenv("PATH", filepath.Join(prefix, "bin")+string(filepath.ListSeparator)+os.Getenv("PATH")) // for its Erlang
		scripts = filepath.Join(prefix, "lib", "rabbitmq", "sbin")
		if _, err := os.Stat(scripts); err != nil {
			scripts = filepath.Join(prefix, "sbin")
		}
	}
	node, err := systems.StartManagedRabbitMQ(b.Context(), scripts)
	must(b, err)
	b.Cleanup(node.Stop)
	api, err := adminapi.New(adminapi.Config{URLs: []string{"http://" + node.HTTP}, User: "guest", Password: "guest",
		Timeout: 5 * time.Minute})
	must(b, err)
	var overview struct {
		Version string               `json:"rabbitmq_version"`
		Totals  struct{ Queues int } `json:"object_totals"`
	}
	answers := func() bool { return api.Get(b.Context(), adminapi.Path("overview"), &overview) == nil }
	await(b, "RabbitMQ's management API", answers)
	start := time.Now()
	must(b, api.Do(b.Context(), http.MethodPost, adminapi.Path("definitions"), []byte(benchDefinitions()), nil))
	await(b, "RabbitMQ's queues", func() bool { return answers() && overview.Totals.Queues == *benchQueues })
	b.Logf("RabbitMQ %s declared the queues in %v", overview.Version, time.Since(start).Round(time.Millisecond))

	tab := newTab(b, "http://"+node.HTTP+"/")
	tab.expectError("") // what RabbitMQ's UI logs is not under test
	must(b, tab.page.Navigate(tab.base))
	for _, name := range []string{"username", "password"} {
		field, err := tab.page.Timeout(*waitLimit).Element("input[name=" + name + "]")
		must(b, err)
		must(b, field.Input("guest"))
	}
	tab.press(input.Enter)
	tab.see("Global counts")
	return tab
}
