package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// nodeWithQueue starts a node with the queue q and points WARREN_SERVERS at it.
func nodeWithQueue(t *testing.T, flags ...string) *process {
	t.Helper()
	node := startNode(t, append(anyPorts(t.TempDir()), flags...)...)
	t.Setenv("WARREN_SERVERS", node.native)
	warren(t, "", "declare", "queue", "q", "--timeout", "1m")
	warren(t, "", "bind", "amq.fanout", "q")
	return node
}

// expectOutput runs a command line, split at spaces, and checks its status and combined output.
func expectOutput(t *testing.T, line string, status int, want string) string {
	t.Helper()
	out, failure, got := try("", strings.Split(line, " ")...)
	out += failure
	if got != status || !strings.Contains(out, want) {
		t.Errorf("%q: status %d, %q; want %d with %q", line, got, out, status, want)
	}
	return out
}

func runLines(t *testing.T, lines ...string) {
	t.Helper()
	for _, line := range lines {
		warren(t, "", words(line+" --timeout 1m")...)
	}
}

func TestHeaderTypeInference(t *testing.T) {
	nodeWithQueue(t)
	expectOutput(t, `publish amq.fanout --body x --header zip=01234 --header tel=+4930 --header a=-0 --header b=-7 --header c="5"`, 0, "confirmed 1")
	expectOutput(t, "peek q --json --header zip=01234", 0, `{"a":"-0","b":-7,"c":"5","tel":"+4930","zip":"01234"}`)
	expectOutput(t, "bind amq.headers q --argument zip=01234", 0, "bound")
	expectOutput(t, "publish amq.headers --body x --header zip=1234", 1, "to no queue")
	expectOutput(t, "publish amq.headers --body x --header zip=01234", 0, "confirmed 1\n")
}

func TestDelayWithAUnit(t *testing.T) {
	nodeWithQueue(t)
	expectOutput(t, "publish amq.fanout --body x --header x-delay=5h", 0, "confirmed 1")
	expectOutput(t, "get q", 1, "is empty")
	expectOutput(t, "publish amq.fanout --body x --header x-delay=0.005s --property expiration=1h", 0, "confirmed 1")
	expectOutput(t, "consume q --count 1 --json --wait 1m", 0, `"expiration":"3600000"`)
	expectOutput(t, "publish amq.fanout --body x --header x-delay=soon", 1, "a delay must be")
	expectOutput(t, "publish amq.fanout --body x --header x-delay=1.5", 1, "x-delay must be a whole number of milliseconds")
	expectOutput(t, "publish amq.fanout --body x --header x-delay=4000d", 1, "up to ten years")
	for _, header := range []string{"x-delay=-5", "X-Delay=5000"} {
		expectOutput(t, "publish amq.fanout --body x --header "+header, 0, "warning: --header "+header+" does not delay")
	}
}

func TestNumbersAndUnitsOnTheCommandLine(t *testing.T) {
	nodeWithQueue(t)
	expectOutput(t, "set limit max-queues 010", 0, "to 10\n")
	expectOutput(t, "set limit max-bytes 1GB --timeout 1min", 0, "to 1000000000\n")
	expectOutput(t, "set limit max-stored-bytes 1GiB", 0, "to 1073741824\n")
	expectOutput(t, "set limit max-queues 1GB", 2, "not a whole number")
	expectOutput(t, "set limit max-shovels -1", 2, "use warren delete limit")
	expectOutput(t, "publish amq.fanout --body x --count 012", 0, "confirmed 12\n")
	expectOutput(t, "delete messages q --limit 010", 0, "10 messages")
	expectOutput(t, "peek q --json --truncate 1KiB", 0, `"body":"x"`)
	expectOutput(t, "peek q --truncate 4GiB", 2, "too large")
	expectOutput(t, "declare exchange x --type Topic", 0, "declared")
	expectOutput(t, "declare queue r --argument x-max-length=010 --argument x-dead-letter-exchange=42", 0, "declared")
	expectOutput(t, "list queues r", 0, `{"x-dead-letter-exchange":"42","x-max-length":10}`)
}

func TestMistypedArgumentsGetHints(t *testing.T) {
	nodeWithQueue(t)
	expectOutput(t, "declare queue a --argument x-single-active-consumer=True", 1, "write x-single-active-consumer=true")
	expectOutput(t, "declare queue a --argument x-message-ttl=60s", 1, "write x-message-ttl=60000")
	expectOutput(t, "declare queue a --argument x-max-length-bytes=1MiB", 1, "write x-max-length-bytes=1048576")
	expectOutput(t, "set policy p ^a expires=1h", 1, "write expires=3600000")
	expectOutput(t, "declare exchange x --argument x-deduplication-header=id --argument x-deduplication-window=1s", 1, "write x-deduplication-window=1000")
	expectOutput(t, "declare queue a --argument x-delivery-limit=five", 0, "warning: x-delivery-limit takes an integer")
	expectOutput(t, "declare queue b --argument message-ttl=5", 0, "warning: message-ttl has no effect: write x-message-ttl")
}

func TestDestructiveCommandsWithBadOptionsDoNothing(t *testing.T) {
	nodeWithQueue(t)
	warren(t, "a\nb\n", "publish", "", "q")
	for line, named := range map[string]string{
		"delete queue q --if_empty":                          "--if_empty",
		"delete queue q --if-empty=maybe":                    "--if-empty",
		"delete queue q --if-empty --if-empty=false":         "--if-empty",
		"delete queue q --password --if-empty":               "--password",
		"purge q --dry-run":                                  "--dry-run",
		"delete messages q --limit 5 --key":                  "--key",
		"delete messages q --limit 5 --key=":                 "--key",
		"delete messages q --key other --key q":              "--key",
		"delete messages q --key q --limit 0":                "--limit",
		"delete messages q --key q --limit -1":               "--limit",
		"move q --to-exchange amq.fanout --to-key --dry-run": "--to-key",
		"redrive q --to=":                                    "--to",
		"delete limit max-connections --for-user=":           "--for-user",
		"unbind amq.fanout q --argument a=1 --argument a=2":  "--argument",
		"get q --requeue --requeue=no":                       "--requeue",
	} {
		expectOutput(t, line, 2, named)
	}
	expectOutput(t, "delete messages q --key q --key=q --dry-run --dry-run --timeout 1s --timeout 1m", 0, "would delete 2 messages")
	expectOutput(t, "publish amq.fanout --body --count", 0, "confirmed 1")
}

func TestNamesAreEscapedInOutput(t *testing.T) {
	nodeWithQueue(t)
	run := func(line string, status int) {
		t.Helper()
		out := expectOutput(t, strings.ReplaceAll(line, "NAME", "a\x1b[2J\u009b"), status, `[2J\u009b`)
		if strings.ContainsAny(out, "\x1b\u009b") {
			t.Errorf("%s: %q", line, out)
		}
	}
	run("declare queue NAME --argument x-max-length=0 --argument x-dead-letter-exchange=amq.fanout", 0)
	run("get NAME", 1)
	run("bind amq.direct NAME", 0)
	warren(t, "x\n", "publish", "amq.direct")
	run("consume q --count 1 --requeue --json --wait 1m", 0)
	for _, line := range []string{"list queues", "list queues --json", "peek q --json", "unbind amq.direct NAME", "purge NAME",
		"move NAME --to q", "delete queue NAME", "declare exchange NAME", "delete exchange NAME", "declare vhost NAME",
		"delete vhost NAME", "set policy NAME ^z max-length=1", "delete policy NAME", "set limit max-channels 1 --for-user NAME"} {
		run(line, 0)
	}
	run("redrive q", 1)
	run("get NAME", 1)
	run("get q --NAME", 2)
	run("publish x --property NAME=1", 2)
}

func TestHealthPrintsOnlyTheErrorMessage(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, "{\n  \"code\": \"not_ready\",\n  \"message\": \"no leader is known\"\n}\n")
	}))
	defer node.Close()
	address := node.Listener.Addr().String()
	expectOutput(t, "health --timeout 1m --http "+address, 1, "warren: node at "+address+" is not ready: no leader is known\n")
	expectOutput(t, "health --http "+node.URL, 2, "for example "+address)
}

func TestPublishedLines(t *testing.T) {
	nodeWithQueue(t)
	for input, want := range map[string]string{
		"\ufeffé\r\nb":                      "é\nb\n",
		"\xff\xfe\xe9\x00\r\x00\n\x00b\x00": "é\nb\n",
		"\xef\xe9 \n\n":                     "\xef\xe9 \n\n",
	} {
		warren(t, input, "publish", "", "q")
		if got := warren(t, "", "consume", "q", "--count", "2", "--wait", "1m"); got != want {
			t.Errorf("%q arrived as %q", input, got)
		}
	}
	expectOutput(t, "publish amq.fanout --body \xe9", 0, "confirmed 1")
	expectOutput(t, "get q", 0, "\xe9")
	_, failure, status := try("a\nb\n"+strings.Repeat("x", 17<<20), "publish", "", "q")
	for _, want := range []string{"line 3", "16 MiB", "use --file", "2 messages were confirmed"} {
		if status != 1 || !strings.Contains(failure, want) {
			t.Errorf("status %d, %q; want %q", status, failure, want)
		}
	}
}

func TestPublishedFiles(t *testing.T) {
	nodeWithQueue(t)
	const content = "\ufeffa\r\nb"
	path := filepath.Join(t.TempDir(), "body")
	must(t, os.WriteFile(path, []byte(content), 0o600))
	for _, file := range []string{path, "-"} {
		warren(t, content, "publish", "", "q", "--file", file)
		expectOutput(t, "get q", 0, content)
	}
	if err := os.Truncate(path, 4<<30); err != nil { // a sparse file
		t.Fatal(err)
	}
	_, failure, status := try("", "publish", "", "q", "--file", path)
	if status != 1 || !strings.Contains(failure, fmt.Sprint(int64(4<<30))) || !strings.Contains(failure, "512 MiB") {
		t.Errorf("status %d, %q", status, failure)
	}
	help := strings.Join(strings.Fields(warren(t, "", "publish", "--help")), " ")
	if !strings.Contains(help, "512 MiB") || !strings.Contains(help, "128 MiB") {
		t.Errorf("the help lacks a size limit: %s", help)
	}
}

func TestNonNativeAddressGetsHint(t *testing.T) {
	node := nodeWithQueue(t)
	expectOutput(t, "list queues --servers "+node.amqp, 1, "is an AMQP port; give the native address")
	expectOutput(t, "list queues --servers "+node.amqp+","+node.native, 0, "NAME")
	out := expectOutput(t, "list queues --servers amqp://u:secret@"+node.amqp+"/", 2, "give the native address as HOST:PORT, for example 127.0.0.1:5670")
	if strings.Contains(out, "secret") {
		t.Errorf("the password is shown: %s", out)
	}
}

func TestMisspelledVariablesAreNamed(t *testing.T) {
	t.Setenv("WARREN_DEFAULT_PASS", "x")
	t.Setenv("WARREN_VHOTS", "x")
	t.Setenv("WARREN_USER", "")
	node := nodeWithQueue(t)
	expectOutput(t, "list queues", 0, "WARREN_VHOTS is ignored; did you mean WARREN_VHOST?")
	node.stop()
	if log := node.stderr.String(); !strings.Contains(log, "WARREN_DEFAULT_PASS is ignored") || strings.Contains(log, "WARREN_USER") {
		t.Errorf("log: %s", log)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
