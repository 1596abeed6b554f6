package native_test

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
)

// A long-lived client learns of nodes that join later, so it can reconnect to them when the last
// node that it originally knew crashes.
func TestClientLearnsOfNewNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := clustertest.NewNetwork()
		network.Delay(time.Millisecond)
		on := func(machine string) *fakeNode {
			return startOn(t, broker.Config{Anonymous: "any"}, must[net.Listener](t)(network.Machine(machine).Listen(machine+":5670")))
		}
		old, fresh := on("old"), on("fresh")
		old.options = []client.Option{client.WithDialer(network.Machine("client").Dial)}
		_, ch := dial(t, old)
		old.mu.Lock()
		old.others = []cluster.Member{fresh.self()}
		old.mu.Unlock()
		time.Sleep(time.Minute)
		network.Kill("old")
		declare(t, ch, client.Queue{Name: "q"})
		publish(t, ch, "q", "goes on")
	})
}
