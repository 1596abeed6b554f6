package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestShovelCommands(t *testing.T) {
	nodeWithQueue(t)
	warren(t, "", "declare", "queue", "7", "--durable")
	expectOutput(t, `shovels set s src-queue=q dest-queue=7 reconnect-delay=0.5 src-prefetch-count=5 `+
		`src-predeclared=true dest-publish-properties={"app_id":"moved"}`, 0, `set shovel "s"`)
	expectOutput(t, "publish amq.fanout --body x", 0, "confirmed 1")
	if t.Failed() {
		return // consume would wait forever
	}
	expectOutput(t, "consume 7 --count 1 --json", 0, "moved")
	expectOutput(t, "list shovels", 0, "queue q  amqp:///%2F queue 7")
	expectOutput(t, "list shovels other --json", 0, "[]\n")
	expectOutput(t, "shovels list --json", 0, `"dest_queue": "7"`)
	expectOutput(t, "shovels restart s", 0, `restarted shovel "s"`)

	const set, uri = "shovels set s src-queue=q ", "amqp://u:s3cret@/v"
	warren(t, "", "declare", "vhost", "v")
	warren(t, "amqp:///v\n", strings.Fields(set+"--dest-uri-file -")...)
	expectOutput(t, "list shovels --vhost v", 0, "amqp:///v")
	out := expectOutput(t, set+"src-uri="+uri, 2, "--src-uri-file") + expectOutput(t, set+uri, 2, "KEY=VALUE")
	if strings.Contains(out, "s3cret") {
		t.Errorf("the password is printed: %s", out)
	}
	expectOutput(t, set+"--src-uri-file - --dest-uri-file -", 2, "standard input")
	expectOutput(t, set+"dest-queue=7 --dest-uri=", 2, "empty")
	expectOutput(t, set+"dest-qeue=7", 1, "dest-qeue")
	expectOutput(t, "shovels delete s", 0, `deleted shovel "s"`)
	expectOutput(t, "shovels delete s", 1, `no shovel "s"`)
	expectOutput(t, "shovels restart s", 1, `no shovel "s"`)
}

func TestShovelKeepsTheURIsThatAreOmitted(t *testing.T) {
	nodeWithQueue(t)
	warren(t, "", "declare", "vhost", "v")
	expectOutput(t, "shovels set s src-queue=q dest-queue=out --src-uri amqp://guest:guest@/v", 0, `set shovel "s"`)
	expectOutput(t, "shovels set s src-queue=q dest-queue=other", 0, `set shovel "s"`)
	expectOutput(t, "shovels list", 0, "amqp:///v queue q")
	expectOutput(t, "definitions export", 0, "amqp://guest:guest@/v")
}

func TestImportAsksBeforeItTakesMessagesFromAnotherBroker(t *testing.T) {
	nodeWithQueue(t)
	live, file := startNode(t, anyPorts(t.TempDir())...), filepath.Join(t.TempDir(), "definitions.json")
	must(t, os.WriteFile(file, fmt.Appendf(nil, `{"parameters": [{"vhost": "/", "component": "shovel", "name": "drain",
		"value": {"src-uri": "amqp://guest:guest@%s/%%2F", "src-queue": "orders", "dest-uri": "amqp://", "dest-queue": "q"}}]}`,
		live.amqp), 0o600))
	expectOutput(t, "definitions import --dry-run "+file, 0, "takes messages from amqp://"+live.amqp+"/%2F")
	if out := expectOutput(t, "definitions import "+file, 2, "--yes"); !strings.Contains(out, `"drain"`) {
		t.Errorf("got %q, want the shovel's name", out)
	}
	expectOutput(t, "shovels list --json", 0, "[]")
	expectOutput(t, "definitions import --yes "+file, 0, "imported")
	expectOutput(t, "definitions import "+file, 0, "nothing was changed")
}

func TestListChannels(t *testing.T) {
	nodeWithQueue(t)
	expectOutput(t, "list channels", 0, "UNCONFIRMED")
	expectOutput(t, "list channels nothing --json", 0, "[]")
	expectOutput(t, "list channels --vhost v", 1, "no virtual host v")
}

func FuzzParseParameter(f *testing.F) {
	f.Add(`src-queue=7 src-queue-args={"a":1} ack-mode=no-ack`)
	f.Fuzz(func(t *testing.T, line string) {
		p, _ := parseParameter(strings.Fields(line), "")
		_, err := json.Marshal(p)
		must(t, err)
	})
}
