//go:build linux

package rabbitctl

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
)

// An upgraded package replaces the commands, while the node of 0.4.0 keeps running.
func TestCommandsDescribeANodeOfAnEarlierRelease(t *testing.T) {
	dir := t.TempDir()
	stop, err := adminsocket.Serve(dir, func(w http.ResponseWriter, r *http.Request, _ string) {
		_, _ = io.WriteString(w, map[string]string{
			"/node":       `{"Name": "rabbit@old", "PID": 7}`,
			"/api/nodes":  `[{"name": "warren@n1", "node_id": "n1", "running": true}]`,
			"/api/vhosts": `[{}, {}]`,
			"/api/overview": `{"cluster_name": "east", "object_totals": {"connections": 4, "queues": 3},
				"listeners": [{"protocol": "amqp", "ip_address": "::", "port": 5672}]}`,
			"/api/health/checks/node-is-quorum-critical": `{"status": "ok"}`,
		}[r.URL.Path])
	})
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	for command, want := range map[string]string{
		"status":                       "Connection count: 4\nQueue count: 3\nVirtual host count: 2",
		"listeners":                    "port: 5672",
		"cluster_status":               "Cluster name: east\n\nDisk Nodes\n\nrabbit@old\n",
		"await_online_quorum_plus_one": "is a single node",
	} {
		var out bytes.Buffer
		status := Main("rabbitmqctl", []string{command, "-t", "60"}, Env{Out: &out, Err: &out,
			Variables: []string{"WARREN_DATA_DIR=" + dir, "RABBITMQ_CONF_ENV_FILE=" + dir + "/none"}})
		if status != 0 || !strings.Contains(out.String(), want) {
			t.Errorf("%s: got %d %q, want %q", command, status, &out, want)
		}
	}
}
