package cli

import (
	"net"
	"path/filepath"
	"testing"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/mqtttest"
)

func TestMQTTCommands(t *testing.T) {
	addresses, err := loopback.Addresses(1)
	must(t, err)
	t.Setenv("WARREN_MQTT_ADDR", addresses[0])
	nodeWithQueue(t)
	expectOutput(t, "mqtt sessions list --json", 0, "[]\n")
	conn, err := net.Dial("tcp", addresses[0])
	must(t, err)
	const id = "a\x1b\b\u009b"
	c := mqtttest.Connect(t, conn, mqtt.Login{ClientID: id})
	c.Subscribe(mqtt.Filter{Text: "x/+", QoS: 2})
	c.Retain("..", "\xff")
	c.Retain("-a//%2F", "text")

	expectOutput(t, "mqtt sessions list", 0, `"a\x1b\b\u009b"  true       1`)
	expectOutput(t, "mqtt sessions list other --json", 0, "[]\n")
	expectOutput(t, "mqtt sessions show "+id, 0, "x/+  QoS 2")
	expectOutput(t, "mqtt sessions show --json "+id, 0, `"client_id": "a\u001b\b\u009b"`)
	expectOutput(t, "list connections", 0, "MQTT 5-0")
	expectOutput(t, "mqtt retained list %2f", 0, "-a//%2F  1    4")
	expectOutput(t, "mqtt retained list a/#", 2, "no topic contains")
	expectOutput(t, "mqtt retained list --vhost v", 1, "no virtual host v")
	expectOutput(t, "mqtt retained show ..", 0, "\xff\n")
	expectOutput(t, "mqtt retained show -- -a//%2F", 0, "text\n")

	file := filepath.Join(t.TempDir(), "backup")
	warren(t, "", "backup", "--to", file)
	expectOutput(t, "backup verify "+file, 0, "MQTT sessions      1\nretained messages  2")

	expectOutput(t, "mqtt retained delete #", 1, `no retained message "#"`)
	expectOutput(t, "mqtt retained delete ..", 0, `deleted retained message ".."`)
	expectOutput(t, "mqtt retained show ..", 1, "no retained message")
	expectOutput(t, "mqtt sessions delete "+id, 0, "deleted MQTT session")
	expectOutput(t, "mqtt sessions delete "+id, 1, "no MQTT session")
}
