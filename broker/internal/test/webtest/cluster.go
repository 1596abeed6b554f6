package webtest

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
)

// Cluster is a test cluster that has HTTP clients.
type Cluster struct {
	*nodetest.Cluster
	t *testing.T
}

// Start calls [nodetest.Start] for three nodes with a native and an HTTP port, whose default user
// is Root.
func Start(t *testing.T, configure ...func(*server.Config)) *Cluster {
	t.Helper()
	defaults := func(c *server.Config) {
		c.AMQPAddr = ""
		c.Broker = broker.Config{DefaultUser: Root, DefaultPassword: Password, AuditEvery: 24 * time.Hour}
	}
	c := nodetest.Start(t, 3, append([]func(*server.Config){nodetest.WithHTTP, defaults}, configure...)...)
	c.Net.Delay(10 * time.Microsecond)
	return &Cluster{c, t}
}
