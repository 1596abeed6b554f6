package amqp10_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	wire "github.com/warrenmq/warren/protocol/amqp10"
)

func TestDefaultLogin(t *testing.T) {
	run(t, func(c *cluster, _ *session) {
		c.api.Must("PUT", "/api/vhosts/v", "")
		c.node.Config.AMQP10Defaults = server.ClientDefaults{User: "bob", Password: webtest.Password, Vhost: "v"}
		c.node.Restart()
		api, anonymous := c.Client("client", c.Leader()).As(webtest.Root), wire.TypeSASLInit.Of(symbol("ANONYMOUS"))
		c.equal(c.login(anonymous, wire.Open{}).close(), "SASL 1")
		api.PutUser("bob", "")
		api.Permit("v", "bob", "", "", "")
		c.equal(c.login(anonymous, wire.Open{}).close(), clean)
		c.equal(c.login(anonymous, wire.Open{Hostname: "vhost:/"}).close(), wire.NotAllowed)
	})
}
