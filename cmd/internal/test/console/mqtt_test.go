//go:build browser

package console

import (
	"net"
	"testing"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/mqtttest"
)

func TestMQTTSessionsAndRetainedMessages(t *testing.T) {
	addresses, err := loopback.Addresses(1)
	must(t, err)
	b := startCluster(t, 1, "--mqtt-addr", addresses[0]).open(0)
	names := []string{"..", markup + "//%2F&\x1b"}
	for _, name := range names {
		conn, err := net.Dial("tcp", addresses[0])
		must(t, err)
		c := mqtttest.Connect(t, conn, mqtt.Login{ClientID: name})
		c.Subscribe(mqtt.Filter{Text: "commands/#", QoS: 1})
		c.Retain(name, "payload "+markup)
	}
	b.visit("#/connections")
	b.click("..")
	b.see("MQTT 5-0", "client_id: ..", "Keep-alive")
	b.capture("mqtt-connection")

	b.visit("#/mqtt")
	b.see(markup+`//%2F&\x1B`, "Online")
	for _, width := range []int{375, 1280} {
		b.resize(width, 900)
		if defects := b.eval(findDefects); defects != "" {
			t.Errorf("at %d px: %s", width, defects)
		}
	}
	for _, name := range names {
		for noun, detail := range map[string]string{"session": "commands/#", "retained message": "payload " + markup} {
			b.click("Show " + noun + " " + name)
			b.see(detail)
			b.capture("mqtt-" + noun)
			b.submit("Close")
			b.click("Delete " + noun + " " + name)
			b.submit("Delete")
			b.until(`(label) => ![...document.querySelectorAll('button')].some((b) => b.ariaLabel === label)`, "Show "+noun+" "+name)
		}
	}
	b.see("No sessions", "No retained messages")
}
