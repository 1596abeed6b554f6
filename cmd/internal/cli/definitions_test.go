package cli

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestDefinitionsCommands(t *testing.T) {
	p := startNode(t, anyPorts(t.TempDir())...)
	t.Setenv("WARREN_SERVERS", p.native)
	t.Setenv("WARREN_VHOST", "absent") // does not narrow the commands
	const file = `{"users":[{"name":"app","password":"pw"}],"vhosts":[{"name":"v"}],
"queues":[{"vhost":"v","name":"q"},{"vhost":"v","name":"log\u001b","type":"rabbit_mqtt_qos0_queue"}],
"policies":[{"vhost":"v","name":"p","pattern":"","definition":{"deduplication-header":"id"}}]}`
	expect := func(stdin, args string, wantStatus int, parts ...string) {
		t.Helper()
		out, failure, status := try(stdin, strings.Fields("definitions "+args)...)
		for _, part := range parts {
			if status != wantStatus || !strings.Contains(out+failure, part) {
				t.Errorf("%s: status %d, want %d and %s in:\n%s%s", args, status, wantStatus, part, out, failure)
			}
		}
	}
	expect(file, "import - --dry-run", 0, "changed nothing", `skipped: standard input:2:36: queue "log\x1b" in vhost "v"`)
	expect("", "export --vhost v", 1, `virtual host "v" does not exist`)
	expect(file, "import - --json --http "+p.http, 1, `"created": 1`, "skipped 1 of the entries")
	expect(`{"queues":[{"name":"q"},7]}`, "import -", 1, "nothing was imported", "standard input:1:12: queue", ":1:25: queues[1]")
	expect("{", "import - --json", 1, `"problems"`)
	expect("", "export --user app --password wrong --http "+p.http, 1, "Login failed")
	expect("", "export --http http://"+p.http, 2, "HOST:PORT")
	expect(`{"queues":[{"name":"q2"}]}`, "import - --vhost v", 0, "imported")
	expect("", "export --vhost v", 0, `"name": "q2"`)

	path := filepath.Join(t.TempDir(), "backup.json")
	must(t, os.WriteFile(path, []byte("earlier"), 0o644))
	expect("", "export "+path+" --vhost gone", 1, "does not exist")
	if kept, _ := os.ReadFile(path); string(kept) != "earlier" {
		t.Errorf("a failed export left %q", kept)
	}
	expect("", "export "+path, 0, `new password there: "app"`, `only Warren has: "p" in "v"`)
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 && runtime.GOOS != "windows" {
		t.Errorf("the export is not private: %v, %v", info, err)
	}
	expect("", "import "+path, 0, "queues       0        0        2")

	expect(`{"users":[{"name":"guest","password":"new"}]}`, "import -", 0, "imported")
	expect("", "export", 1, "log in with --user")
}

func TestNewClusterDoesNotStartWithoutItsDefinitions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "definitions.json")
	must(t, os.WriteFile(path, []byte(`{"queues":[{"vhost":"gone","name":"q"}]}`), 0o600))
	p := startNode(t, append(anyPorts(t.TempDir()), "--load-definitions", path)...)
	_ = p.cmd.Wait()
	if p.cmd.ProcessState.ExitCode() != exitConfig || !strings.Contains(p.stderr.String(), `vhost "gone" does not exist`) {
		t.Errorf("%v: %s", p.cmd.ProcessState, p.stderr)
	}
}
