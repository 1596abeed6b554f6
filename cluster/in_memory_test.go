package cluster_test

import (
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
)

func init() {
	cluster.InMemory = func() cluster.Config {
		network := clustertest.NewNetwork()
		network.Delay(time.Millisecond)
		return cluster.Config{Network: network.Machine("127.0.0.1"), Discovery: clustertest.NewDirectory().Join}
	}
}
