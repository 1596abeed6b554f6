package shovel_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
)

func TestNodeWithoutLinksTakesNoMessages(t *testing.T) {
	onRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		r.from.Fill("in", "a")
		r.start()
		advance(5 * time.Second)
		r.home.api.Do("DELETE", restartPath, "")
		advance(5 * time.Second)
		r.from.ExpectDepth("in", 1)
		r.home.api.Expect("GET", "/api/shovels", "", 200, "--no-links")
	}, func(c *server.Config) { c.NoLinks = true })
}
