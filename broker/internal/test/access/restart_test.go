package access

import (
	"context"
	"strings"
	"testing"
	"time"

	warren "github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// A node applies its log only once a leader has told it what is committed. Until then it has the
// users of its last snapshot.
func TestNodeWithOutdatedUsersNeitherRefusesNorShowsStatus(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		c.administer(&native.UserPut{Name: defaultUser, Password: "changed", KeepTags: true})
		c.settle()
		for _, n := range c.Nodes {
			n.Stop()
		}
		alone := c.Nodes[0]
		alone.Config.Broker.StatusLogin = true
		alone.Restart()
		n, login := c.hello(alone, defaultUser, home) // with the old password
		if login.code == native.OK {
			n.expect(native.NoLeader, &native.ClusterStatusRequest{})
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := warren.StatusOf(ctx, alone.NativeAddr(), warren.WithCredentials(defaultUser, "changed"),
			warren.WithDialer(c.Dialer("client")))
		if err == nil || !strings.Contains(err.Error(), "cannot check the login") {
			t.Errorf("got %v for the current password, want that the node cannot check it", err)
		}
	})
}
