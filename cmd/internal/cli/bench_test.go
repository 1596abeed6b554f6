package cli

import (
	"encoding/json"
	"os"
	"runtime"
	"strings"
	"testing"

	loadgen "github.com/warrenmq/warren/cmd/internal/tools/bench"
)

func TestBenchReportsWriteCoalescing(t *testing.T) {
	node := nodeWithQueue(t)
	const load = "bench --duration 100ms --rate 200 --timeout 1m"
	amqp := load + " --protocol amqp --servers " + node.amqp
	expectOutput(t, amqp, 0, "write coalescing: off")
	expectOutput(t, amqp+" --json", 0, `"coalesce_writes": false`)
	expectOutput(t, amqp+" --coalesce-writes", 0, "write coalescing: on")
	expectOutput(t, amqp+" --coalesce-writes --json", 0, `"coalesce_writes": true`)
	expectOutput(t, load+" --coalesce-writes", 2, "requires --protocol amqp or --against")
	if out := expectOutput(t, load+" --json", 0, "confirmed"); strings.Contains(out, "coalesce") {
		t.Errorf("the report of a native run mentions coalescing: %s", out)
	}
}

func TestBenchConnectsManyClients(t *testing.T) {
	node := nodeWithQueue(t)
	const connect = "bench --connect 20 --timeout 1m"
	amqp := connect + " --protocol amqp --servers " + node.amqp
	expectOutput(t, connect, 0, "ALL OPEN MS")
	expectOutput(t, amqp+" --json", 0, `"clients": 20`)
	expectOutput(t, amqp+" --user guest --password wrong", 1, "cannot log in")
}

func TestBenchStartsASecureCluster(t *testing.T) {
	t.Setenv(asProgram, "1")
	const load = "bench --local 1 --tls --permissions --timeout 1m --consumers 1 --duration 100ms --rate 200"
	expectOutput(t, load, 0, "lost 0")
	expectOutput(t, load+" --protocol amqp --coalesce-writes", 0, "lost 0")
}

func TestBenchComparesWithABaseline(t *testing.T) {
	t.Setenv(asProgram, "1")
	compare := "bench --against baseline --baseline " + os.Args[0] + " --timeout 1m --duration 100ms --rate 200 " +
		"--serve-flag=--snapshot-age=1s --workload p1,w10b --skip warren,baseline:p1,warren-amqp:w10b"
	expectOutput(t, compare, 0, "share consumed")
	expectOutput(t, compare+",baseline:w1", 2, "no such column or workload")
	expectOutput(t, compare+",baseline,warren-amqp", 2, "nothing to run")
}

func TestBenchAlternatesTheOrderOfSystems(t *testing.T) {
	const forward, backward = "a:w1 b:w1 c:w1 a:w2 c:w2", "c:w1 b:w1 a:w1 c:w2 a:w2"
	var round []turn
	for cell := range strings.FieldsSeq(forward) {
		var next turn
		next.system.Name, next.workload.Name, _ = strings.Cut(cell, ":")
		round = append(round, next)
	}
	var cells []string
	for _, next := range repeatRound(round, 3) {
		cells = append(cells, next.system.Name+":"+next.workload.Name)
	}
	if got, want := strings.Join(cells, " "), forward+" "+backward+" "+forward; got != want {
		t.Errorf("the order is %s, want %s", got, want)
	}
}

func TestBenchRunsEveryPattern(t *testing.T) {
	load := "bench --workload waiting,random-arrivals --duration 20ms --timeout 1m --url amqp://" + nodeWithQueue(t).amqp
	if out := expectOutput(t, load, 0, "p99"); strings.Count(out, "operations/s") != 11 {
		t.Errorf("want 11 results: %s", out)
	}
	expectOutput(t, load+" --rate 0.001", 1, "no operation was measured")
}

func TestBenchMeasuresLightTrafficBesideANeighbour(t *testing.T) {
	t.Setenv(asProgram, "1")
	load := "bench --workload light,light-steady --duration 200ms --timeout 1m --json --url amqp://" + nodeWithQueue(t).amqp
	var report struct{ Results []loadgen.Result }
	if err := json.Unmarshal([]byte(expectOutput(t, load, 0, "results")), &report); err != nil || len(report.Results) != 2 {
		t.Fatalf("got %d results and the error %v, want 2 results", len(report.Results), err)
	}
	for _, r := range report.Results {
		if r.Delivered == 0 || r.EndToEndMS.P50 == 0 {
			t.Errorf("%s: %d deliveries with a median of %v ms, want some", r.Workload, r.Delivered, r.EndToEndMS.P50)
		}
		if beside := r.Workload != "light"; (r.Load.Neighbour != nil) != beside || !beside && r.NeighbourPerSecond != 0 {
			t.Errorf("%s: the neighbour is %+v, with %v messages/s", r.Workload, r.Load.Neighbour, r.NeighbourPerSecond)
		}
	}
}

func TestBenchDelaysFsyncsAndLinks(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("requires Linux")
	}
	t.Setenv(asProgram, "1")
	compare := "bench --against baseline --baseline " + os.Args[0] + " --timeout 1m --duration 20ms " +
		"--fsync-delay 1ms --link-delay 1ms --workload confirm,idle --skip baseline:confirm,warren-amqp:idle"
	if out := expectOutput(t, compare, 0, "fsyncs in series"); !strings.Contains(out, "follower CPU") {
		t.Errorf("no result for idle: %s", out)
	}
}

func TestBenchRejectsConflictingFlags(t *testing.T) {
	node := nodeWithQueue(t)
	url := "amqp://user:secret@" + node.amqp
	for flags, want := range map[string]string{
		"--permissions":                              "--permissions requires --local",
		"--executable warren":                        "--executable requires --local",
		"--local 1 --executable ./missing":           "--executable: ",
		"--local 1 --tls-ca ca.pem":                  "creates its own certificates",
		"--against nats --tls":                       "cannot be combined with TLS",
		"--against baseline":                         "require each other",
		"--fsync-delay 1ms":                          "require --local or --against",
		"--local 1 --link-delay=-1ms":                "must be between 0 and",
		"--against rabbitmq --link-delay 1ms":        "cannot delay the links",
		"--local 1 --link-delay 1ms":                 "more than one node",
		"--local 1 --workload get --permissions":     "cannot be combined with --permissions",
		"--workload confirm":                         "requires --protocol amqp",
		"--local 1 --workload w1,get":                "requires --protocol amqp",
		"--local 1 --workload get --queue q":         "does not support --queue",
		"--workload idle --url " + url:               "requires a local cluster",
		"--workload mixed":                           "requires --protocol amqp",
		"--local 1 --workload mixed --tls":           "cannot be combined with --tls",
		"--workload day --url " + url:                "requires a local cluster",
		"--local 1 --workload day-purge":             "at least 3 nodes",
		"--local 3 --workload day --backlog-bytes 1": "at least 64 KiB",
		"--reuse":                            "require --against",
		"--workload w10b":                    "requires a local cluster",
		"--connect=-1":                       "must be between 1 and",
		"--connect 1 --workload w2":          "cannot be combined with --workload",
		"--connect 1 --repeat 0":             "must be at least 1",
		"--protocol amqp --tls --url " + url: "amqps://",
		"--url " + url:                       "user:xxxxx@",
	} {
		expectOutput(t, "bench "+flags, 2, want)
	}
}
