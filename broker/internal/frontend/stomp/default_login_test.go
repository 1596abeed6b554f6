package stomp_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

func TestDefaultLogin(t *testing.T) {
	const refused = "ERROR Bad CONNECT, closed"
	for refusedKind, want := range map[string]string{"stomp-certificate": "CONNECTED", "stomp-anonymous": refused} {
		run(t, func(c *cluster) {
			c.api().Must("PUT", "/api/vhosts/web", "")
			c.api().PutUser("page", "")
			c.api().Permit("web", "page", "", "", "")
			c.dial().send("CONNECT").expect(want)
			c.dial().send("CONNECT host:localhost").expect(want)
			for _, headers := range []string{"host:/", "passcode:wrong", "login:", "login:" + webtest.Root} {
				c.dial().send("CONNECT " + headers).expect(refused)
			}
		}, func(c *server.Config) {
			c.Broker.RefusedLogins = []string{refusedKind}
			c.STOMP.Defaults = server.ClientDefaults{User: "page", Password: webtest.Password, Vhost: "web"}
		})
	}
}
