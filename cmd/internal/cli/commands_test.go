package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	loadgen "github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/demo"
	"github.com/warrenmq/warren/protocol/native"
)

func TestCommandsOnSingleNode(t *testing.T) {
	dir := t.TempDir()
	node := startNode(t, anyPorts(dir)...)
	t.Setenv("WARREN_SERVERS", node.native)

	warren(t, "", "declare", "exchange", "orders", "--type", "topic", "--durable")
	warren(t, "", "declare", "queue", "invoices", "--durable", "--argument", "x-max-length=1000")
	warren(t, "", "bind", "orders", "invoices", "--key", "order.*.paid")
	if out := warren(t, "", "publish", "orders", "order.42.paid", "--body", `{"id":42}`, "--property", "content-type=application/json",
		"--property", "priority=3", "--header", "attempt=1"); out != "confirmed 1\n" {
		t.Errorf("publish: %q", out)
	}
	if out := warren(t, "a\nb\nc\n", "publish", "orders", "order.1.paid"); out != "confirmed 3\n" {
		t.Errorf("publish of lines: %q", out)
	}
	if out := warren(t, "", "publish", "orders", "elsewhere", "--body", "x", "--allow-unroutable"); out != "confirmed 1 (1 not routed to any queue)\n" {
		t.Errorf("unroutable publish: %q", out)
	}

	var first messageJSON
	must(t, json.Unmarshal([]byte(warren(t, "", "consume", "invoices", "--count", "1", "--json")), &first))
	if *first.Body != `{"id":42}` || first.Exchange != "orders" || first.RoutingKey != "order.42.paid" || first.Redelivered || !first.Persistent ||
		first.Properties["content_type"] != "application/json" || first.Properties["priority"] != 3.0 || first.Headers["attempt"] != 1.0 {
		t.Errorf("%+v", first)
	}
	if out := warren(t, "", "get", "invoices", "--requeue"); out != "a" {
		t.Errorf("get: %q", out)
	}
	if out := warren(t, "", "consume", "invoices", "--count", "2", "--requeue"); out != "a\nb\n" {
		t.Errorf("consume --requeue: %q", out)
	}
	if out := warren(t, "", "get", "invoices"); out != "a" {
		t.Errorf("get: %q", out)
	}
	if out := warren(t, "", "list", "queues"); !strings.Contains(out, "invoices  2") || !strings.Contains(out, `{"x-max-length":1000}`) {
		t.Errorf("list queues: %q", out)
	}
	if out := warren(t, "", "list", "exchanges"); strings.Contains(out, " \n") {
		t.Errorf("trailing spaces in table: %q", out)
	}
	if out := warren(t, "", "list", "bindings", "order"); !strings.Contains(out, "order.*.paid") {
		t.Errorf("list bindings: %q", out)
	}
	if out := warren(t, "", "list", "vhosts", "--json"); !strings.Contains(out, `"name": "/"`) {
		t.Errorf("list vhosts: %q", out)
	}

	if out := warren(t, "", "health", "--http", node.http); out != "ready\n" {
		t.Errorf("health: %q", out)
	}

	if status := node.stop(); status != 0 {
		t.Fatalf("a graceful stop ends with status %d: %s", status, node.stderr)
	}
	node = startNode(t, anyPorts(dir)...) // restart on different ports
	t.Setenv("WARREN_SERVERS", node.native)
	t.Setenv("WARREN_HTTP_ADDR", node.http) // as set in a container
	// Run "consume" before "health", because only "consume" waits for a leader to be elected.
	if out := warren(t, "", "consume", "invoices", "--count", "2", "--no-ack"); out != "b\nc\n" {
		t.Errorf("after the restart: %q", out)
	}
	if out := warren(t, "", "health"); out != "ready\n" {
		t.Errorf("health: %q", out)
	}
	warren(t, "", "unbind", "orders", "invoices", "--key", "order.*.paid")
	if out := warren(t, "", "purge", "invoices"); out != "purged 0 messages from queue invoices\n" {
		t.Errorf("purge: %q", out)
	}
	warren(t, "", "delete", "queue", "invoices", "--if-empty")
	warren(t, "", "delete", "exchange", "orders")
	if out := warren(t, "", "list", "queues", "--json"); out != "[]\n" {
		t.Errorf("list queues: %q", out)
	}
}

func TestVhostCommands(t *testing.T) {
	node := startNode(t, anyPorts(t.TempDir())...)
	t.Setenv("WARREN_SERVERS", node.native)
	warren(t, "", "declare", "vhost", "tests")
	warren(t, "", "declare", "queue", "q", "--vhost", "tests")
	if out := warren(t, "", "list", "queues", "--json"); out != "[]\n" {
		t.Errorf("the queue is in the other vhost too: %s", out)
	}
	if out := warren(t, "", "list", "queues", "--vhost", "tests"); !strings.Contains(out, "q") {
		t.Errorf("list queues: %s", out)
	}
	warren(t, "", "delete", "vhost", "tests", "--yes")
	if _, failure, status := try("", "list", "queues", "--vhost", "tests", "--timeout", "5s"); status != 1 || strings.Count(failure, "\n") != 1 {
		t.Errorf("deleted vhost: status %d, %q", status, failure)
	}
	warren(t, "", "delete", "vhost", "/")
	if _, failure, _ := try("", "list", "queues"); !strings.Contains(failure, "warren declare vhost") {
		t.Errorf("without any vhost: got %q, want a hint to declare one", failure)
	}
	warren(t, "", "declare", "vhost", "/")
}

// On error, a command prints one line on standard error and exits with a non-zero status.
func TestErrorsAreOneLine(t *testing.T) {
	node := startNode(t, anyPorts(t.TempDir())...)
	for name, args := range map[string][]string{
		"no such command":       {"frobnicate"},
		"no such flag":          {"publish", "x", "--colour", "red"},
		"no such property":      {"publish", "x", "y", "--body", "b", "--property", "colour=red"},
		"bad priority":          {"publish", "x", "y", "--body", "b", "--property", "priority=high"},
		"no such queue":         {"get", "missing"},
		"consume missing queue": {"consume", "missing", "--count", "1"},
		"no such exchange":      {"publish", "missing", "key", "--body", "b"},
		"no route":              {"publish", "", "missing", "--body", "b"},
		"bind missing queue":    {"bind", "amq.topic", "missing"},
		"connection refused":    {"list", "queues", "--servers", "127.0.0.1:1", "--timeout", "300ms"},
		"no message arrives":    {"consume", "waiting", "--count", "1", "--wait", "50ms"},
		"unhealthy":             {"health", "--http", "127.0.0.1:1"},
		"bench body too small":  {"bench", "--size", "1"},
	} {
		t.Run(strings.ReplaceAll(name, " ", "-"), func(t *testing.T) {
			t.Setenv("WARREN_SERVERS", node.native)
			if name == "no message arrives" {
				warren(t, "", "declare", "queue", "waiting")
			}
			out, failure, status := try("", args...)
			if status == 0 || out != "" {
				t.Errorf("status %d, output %q", status, out)
			}
			if !strings.HasPrefix(failure, "warren: ") || strings.Count(failure, "\n") != 1 || !strings.HasSuffix(failure, "\n") {
				t.Errorf("standard error: %q", failure)
			}
		})
	}
}

func TestRemoveRejectsRunningNode(t *testing.T) {
	t.Setenv("WARREN_SERVERS", startNode(t, append(anyPorts(t.TempDir()), "--node-id", "n1")...).native)
	if _, failure, _ := try("", "cluster", "remove", "n1"); !strings.Contains(failure, "n1 is running") {
		t.Error(failure)
	}
}

// An invalid command line is rejected immediately, with a message that names the flag and the fix.
func TestUsageErrors(t *testing.T) {
	t.Setenv(asProgram, "1") // in case a command wrongly gets as far as starting nodes
	for line, want := range map[string]string{
		"consume q --count -1":                       "--count -1: must be at least 1, or 0 for no limit",
		"publish x k --body b --count -1":            "--count -1: must be at least 1",
		"publish x k --property a=b":                 "--property a=b: unknown property",
		"list queues --servers foo":                  "--servers foo: must be HOST:PORT, for example foo:5670",
		"list queues --servers ::1":                  "--servers ::1: must be HOST:PORT, for example [::1]:5670",
		"list queues --servers a:5670,b:http":        "--servers b:http: the port must be a number from 1 to 65535",
		"get q --servers a:99999":                    "--servers a:99999: the port must be a number from 1 to 65535",
		"get q --servers ,":                          "--servers must list at least one address",
		"get q --timeout -1s":                        "--timeout -1s: must be positive",
		"bench --servers foo":                        "--servers foo: must be HOST:PORT, for example foo:5670",
		"bench --url amqp://a":                       "--url amqp://a: requires --protocol amqp",
		"bench --protocol amqp --url http://":        "--url: ",
		"bench --protocol amqp --servers foo":        "--servers foo: must be HOST:PORT, for example foo:5672",
		"bench --workload w0":                        "--workload w0: unknown workload; choose from w1 ",
		"bench --local 99":                           "--local 99: must be between 1 and 7",
		"bench --local 1 --url amqp://a":             "--local cannot be combined with --url",
		"bench --against kafka":                      "--against kafka: unknown broker; choose rabbitmq, nats or baseline",
		"bench --against nats --local 3":             "--against cannot be combined with --local",
		"bench --local 1 --size 1":                   "the body size must be at least",
		"bench --workload w1,w6":                     "this workload kills nodes",
		"bench --local 1 --timeout 0s":               "--timeout 0s: must be positive",
		"bench --serve-flag=--memory=1GiB":           "--serve-flag requires --local or --against",
		"bench --local 1 --serve-flag=--x=y":         "--serve-flag: unknown flag --x",
		"bench --local 1 --serve-flag=--timing=slow": "--serve-flag: --timing",
		"chaos --abuse --faults kill":                "--faults cannot be combined with --failover or --abuse",
		"chaos --abuse --failover 1":                 "--failover cannot be combined with --abuse",
		"chaos --hook-kill true":                     "the --hook-* flags require --target",
		"chaos --json /nowhere/report":               "--json: open /nowhere/report",
		"frobnicate":                                 "unexpected argument frobnicate (see warren --help)",
		"list":                                       `expected one of "queues", "exchanges", "bindings", "vhosts", "consumers", ... (see warren list --help)`,
		"declare queue":                              `expected "<name>" (see warren declare queue --help)`,
		"get q --colour red":                         "unknown flag --colour (see warren get --help)",
		"health --http foo":                          "--http foo: must be HOST:PORT, for example foo:15672",
	} {
		start := time.Now()
		out, failure, status := try("", strings.Fields(line)...)
		if status != 2 || out != "" || !strings.HasPrefix(failure, "warren: "+want) || strings.Count(failure, "\n") != 1 || time.Since(start) > time.Minute {
			t.Errorf("warren %s: status %d, %q, want %q", line, status, failure, want)
		}
	}
}

// Values that chaos and demo validate themselves must be rejected before any node starts.
func TestInvalidFlagStartsNoNodes(t *testing.T) {
	t.Setenv(asProgram, "1")
	dir := t.TempDir()
	for line, want := range map[string]string{
		"chaos --loopback --faults klil --dir " + dir: `unknown fault "klil"; valid faults are kill, `,
		"demo --rate -1 --dir " + dir:                 "the rate must not be negative",
	} {
		out, failure, status := try("", strings.Fields(line)...)
		if status == 0 || out != "" || !strings.HasPrefix(failure, "warren: "+want) || strings.Count(failure, "\n") != 1 {
			t.Errorf("warren %s: status %d, %q, want %q", line, status, failure, want)
		}
	}
	if logs, _ := filepath.Glob(dir + "/*/log"); len(logs) > 0 {
		t.Errorf("nodes were started: %s", logs)
	}
	if _, err := os.Stat(dir + "/history"); err == nil {
		t.Error("a history file was left behind, which prevents reusing the directory")
	}
}

func TestVersion(t *testing.T) {
	want := warren(t, "", "version")
	if got := warren(t, "", "--version"); got != want || got != "warren "+server.Version()+"\n" {
		t.Errorf("--version printed %q, want %q", got, want)
	}
}

func TestStatusWithoutAMajority(t *testing.T) {
	t.Setenv(asProgram, "1")
	exe, err := os.Executable()
	must(t, err)
	all, err := localcluster.New(exe, t.TempDir(), 3)
	must(t, err)
	defer all.StopAll()
	must(t, all.StartAll())
	t.Setenv("WARREN_SERVERS", strings.Join(all.Servers(), ","))
	for begin, table := time.Now(), ""; strings.Count(table, "\n") != 6; { // six lines: three nodes and no advice
		if table = warren(t, "", "cluster", "status", "--timeout", "5m"); time.Since(begin) > 5*time.Minute {
			t.Fatal(table)
		}
	}
	for _, id := range []string{"n2", "n3"} {
		must(t, all.Kill(id))
	}
	const advice = "start at least 1 of n2, n3"
	var out, failure string
	status := 0
	// n1 may briefly remain leader, or still follow the killed leader.
	for begin := time.Now(); !strings.Contains(failure, advice); {
		if out, failure, status = try("", "cluster", "status", "--json", "--timeout", "100ms"); time.Since(begin) > 2*time.Minute {
			t.Fatalf("status %d: %q", status, failure)
		}
	}
	if status != 1 || strings.Count(failure, "\n") != 1 {
		t.Errorf("status %d: %q", status, failure)
	}
	var known native.ClusterStatus
	if err := json.Unmarshal([]byte(out), &known); err != nil || len(known.Members) != 3 || known.Members[0].State != native.StateFollower || known.Members[2].State != native.StateUnreachable {
		t.Errorf("%v: %s", err, out)
	}
	if out, _, _ := try("", "cluster", "status", "--timeout", "100ms"); !strings.Contains(out, "no leader in term") || strings.Count(out, "unreachable") != 2 {
		t.Errorf("%s", out)
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+known.Members[0].HTTP+"/", nil)
	must(t, err)
	page, err := doDirect(request, nil)
	must(t, err)
	defer page.Body.Close()
	if text, err := io.ReadAll(page.Body); err != nil || !strings.Contains(string(text), advice) {
		t.Errorf("%v: %s", err, text)
	}
}

func TestServeReportsAllInvalidSettings(t *testing.T) {
	out, failure, status := try("", "serve", "--timing", "slow", "--segment-size", "x", "--raft-addr", "0.0.0.0:1")
	if status != 78 || out != "" || strings.Count(failure, "\n  --") != 3 {
		t.Errorf("status %d: %s", status, failure)
	}
	if out, failure, status := try("", "serve", "--colour", "red"); status != 78 || out != "" {
		t.Errorf("an unknown setting: status %d: %s", status, failure)
	}
}

func TestServeNamesTheFlagOfAPortInUse(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	for _, kind := range []string{"native", "amqp", "http", "raft", "gossip"} {
		flag := "--" + kind + "-addr"
		if _, failure, status := try("", append(append([]string{"serve"}, anyPorts(t.TempDir())...), flag, taken.Addr().String(), "--min-disk-free", "0")...); status != 1 || !strings.Contains(failure, flag) {
			t.Errorf("status %d: %s", status, failure)
		}
	}
}

// Both protocols report the same measurements.
func TestBenchOverBothProtocols(t *testing.T) {
	node := startNode(t, anyPorts(t.TempDir())...)
	for name, target := range map[string][]string{
		"native": {"--servers", node.native},
		"amqp":   {"--protocol", "amqp", "--servers", node.amqp},
		"url":    {"--protocol", "amqp", "--url", "amqp://guest:guest@127.0.0.1:1/", "--url", "amqp://guest:guest@" + node.amqp + "/"},
	} {
		t.Run(name, func(t *testing.T) {
			out := warren(t, "", append([]string{"bench"}, append(target, "--duration", "500ms", "--consumers", "1", "--rate", "2000", "--json")...)...)
			var r map[string]any
			must(t, json.Unmarshal([]byte(out), &r))
			for _, key := range []string{"confirmed_per_second", "consumed_per_second", "confirm_ms", "end_to_end_ms", "errors"} {
				if r[key] == nil {
					t.Errorf("no %s in %s", key, out)
				}
			}
			if r["confirmed"] == 0.0 || r["lost"] != 0.0 || r["errors"] != 0.0 || r["duplicated"] != 0.0 {
				t.Error(out)
			}
			if out := warren(t, "", "list", "queues", "--servers", node.native, "--json"); out != "[]\n" {
				t.Errorf("bench left its queue behind: %s", out)
			}
		})
	}
}

// With --local, bench starts its own nodes and reports their resource usage.
func TestBenchStartsItsOwnCluster(t *testing.T) {
	t.Setenv(asProgram, "1")
	for name, args := range map[string][]string{
		"w2": {"--protocol", "amqp", "--duration", "300ms"},
		"w4": {"--backlog", "2000"},
		"w6": {"--local", "3", "--duration", "1s"},
		"w7": {"--backlog", "2000"},
		"w8": {"--duration", "300ms", "--window", "10"},
		"w9": {"--duration", "300ms", "--protocol", "amqp"},
	} {
		t.Run(name, func(t *testing.T) {
			out := warren(t, "", append([]string{"bench", "--local", "1", "--json", "--workload", name}, args...)...)
			var r loadgen.Result
			must(t, json.Unmarshal([]byte(out), &r))
			copies := uint64(1)
			switch {
			case r.Load.FanOut:
				copies = uint64(r.Load.Queues)
			case r.Load.Restart:
				copies = 0
			}
			if r.Workload != name || r.Confirmed == 0 || r.Delivered != copies*r.Confirmed || (r.RestartMS > 0) != r.Load.Restart {
				t.Error(out)
			}
			if r.Load.Backlog > 0 && r.Confirmed != 2000 {
				t.Errorf("got %d confirmed messages, want 2000", r.Confirmed)
			}
			if runtime.GOOS == "linux" && !r.Load.KillLeader && (r.Servers == nil || r.Servers.Processes != 1 || r.Servers.ResidentMiB < 1) {
				t.Errorf("missing resource usage of the node: %s", out)
			}
		})
	}
}

func TestBenchAgainstMissingBroker(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	out, failure, status := try("", "bench", "--against", "nats")
	if status != 1 || out != "" || !strings.HasPrefix(failure, "warren: NATS is not installed: go install ") || strings.Count(failure, "\n") != 1 {
		t.Errorf("status %d: %s%s", status, out, failure)
	}
}

// The demo runs three real processes and kills the leader with SIGKILL under load.
func TestKilledLeaderLosesNothing(t *testing.T) {
	t.Setenv(asProgram, "1")
	exe, err := os.Executable()
	must(t, err)
	var out, log strings.Builder
	err = demo.Run(t.Context(), demo.Options{Executable: exe, Duration: 4 * time.Second, Kills: 1, Rate: 2000, Out: &out, Log: &log})
	t.Logf("%s%s", &log, &out)
	must(t, err)
	var confirmed, delivered, lost, duplicated, gap int
	if n, err := fmt.Sscanf(out.String(), "confirmed %d, delivered %d, lost %d, duplicated %d, longest gap between confirms %d ms\n", &confirmed, &delivered, &lost, &duplicated, &gap); n != 5 {
		t.Fatalf("%q: %v", &out, err)
	}
	if confirmed == 0 || lost != 0 {
		t.Error(out.String())
	}
}
