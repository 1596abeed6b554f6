package cli

import (
	"strings"
	"testing"
)

// A declaration warns exactly if a restart deletes its object. Standard output does not depend on that.
func TestDeclareWarnsOfWhatARestartDeletes(t *testing.T) {
	flags := anyPorts(t.TempDir())
	node := startNode(t, flags...)
	t.Setenv("WARREN_SERVERS", node.native)
	warren(t, "", words("set vhost quorum --default-queue-type quorum")...)
	cases := []struct {
		kind, name, vhost, flags string
		survives                 bool
	}{
		{"queue", "q-plain", "/", "", false},
		{"queue", "q-plain", "/", "", false}, // exists already
		{"queue", "q-plain", "quorum", "", false},
		{"queue", "q-auto", "/", "--auto-delete", false},
		{"queue", "q-durable", "/", "--durable", true},
		{"queue", "q-durable", "quorum", "--durable", true},
		{"stream", "s-plain", "/", "", true},
		{"exchange", "x-plain", "/", "", false},
		{"exchange", "x-durable", "/", "--durable", true},
	}
	for _, c := range cases {
		out, warning, status := try("", append([]string{"declare", c.kind, c.name, "--vhost", c.vhost}, words(c.flags)...)...)
		warned := strings.Contains(warning, "will not survive a restart") && strings.Contains(warning, "--durable")
		if status != 0 || warned == c.survives || !strings.HasPrefix(out, "declared "+c.kind) || strings.Count(out, "\n") != 1 {
			t.Errorf("%+v: got status %d, output %q and warning %q", c, status, out, warning)
		}
	}
	for _, vhost := range []string{"/", "quorum"} {
		warren(t, "", words("publish '' q-durable --body transient --transient --vhost "+vhost)...)
		warren(t, "", words("publish '' q-durable --body default --vhost "+vhost)...)
	}

	node.stop()
	t.Setenv("WARREN_SERVERS", startNode(t, flags...).native)
	for _, c := range cases {
		list := warren(t, "", "list", "queues", "--vhost", c.vhost) + warren(t, "", "list", "exchanges", "--vhost", c.vhost)
		if strings.Contains(list, c.name) != c.survives {
			t.Errorf("%+v: after a restart, the vhost has:\n%s", c, list)
		}
	}
	runSteps(t, step{line: "get q-durable", out: "default"}, step{line: "get q-durable --vhost quorum", out: "transient"})
}
