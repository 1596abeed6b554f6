package mqtt_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

func (c *cluster) expectVhost(vhost, id string, options ...option) {
	c.Helper()
	c.connect(id, options...)
	c.api().Must("GET", "/api/mqtt/sessions/"+vhost+"/"+id, "")
}

func TestPortSelectsTheVhost(t *testing.T) {
	run(t, func(c *cluster) {
		const path = "/api/global-parameters/mqtt_port_to_vhost_mapping"
		c.api().Must("POST", "/api/definitions", `{"vhosts":[{"name":"plant"}],
			"global_parameters":[{"name":"mqtt_port_to_vhost_mapping","value":{"1883":"plant"}}]}`)
		c.expectVhost("plant", "mapped")
		c.expectVhost("%2F", "named", as("/:"+webtest.Root))
		c.api().Must("PUT", path, `{"value":{"1883":"missing"}}`)
		c.dial("refused").expect("CONNACK 0x86, closed")
		c.api().Must("PUT", path, `{"value":{"1884":"plant"}}`)
		c.expectVhost("%2F", "unmapped")
	})
}

func TestDefaultLogin(t *testing.T) {
	run(t, func(c *cluster) {
		c.api().Must("PUT", "/api/vhosts/plant", "")
		for _, user := range []string{"device", "00:1b"} {
			c.api().PutUser(user, "")
			c.api().Permit("plant", user, "", "", "")
		}
		noPassword := func(k *client) { k.hello.Login.Password, k.hello.Login.HasPassword = "", false }
		c.expectVhost("plant", "anonymous", as(""), noPassword)
		c.expectVhost("plant", "root")
		c.expectVhost("plant", "colon", as("00:1b"))
		for _, options := range [][]option{{as("")}, {as("device"), noPassword}, {as("plant:"), noPassword}} {
			c.dial("refused", options...).expect("CONNACK 0x86, closed")
		}
	}, func(c *server.Config) {
		c.MQTT.Defaults = server.ClientDefaults{User: "device", Password: webtest.Password, Vhost: "plant"}
	})
}
