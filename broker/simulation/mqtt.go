package simulation

import (
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/broker/history/mqttcheck"
)

const (
	mqttPort = ":1883"
	mqttPace = 700 * time.Millisecond
)

// mqttReport holds the figures of the MQTT clients.
type mqttReport struct {
	mqttcheck.Counts
	Survived int // sum over all connections of the leader changes that they outlived
}

// startMQTT starts the clients. It returns nil after recording a violation if that fails.
func startMQTT(c *Cluster, h *history.History, seed uint64) *mqttcheck.Workload {
	w, err := mqttcheck.Start(context.Background(), mqttcheck.Config{Nodes: Nodes, User: "guest", Password: "guest",
		Seed: seed, History: h, Pace: mqttPace, Patience: amqpPatience, Alarms: c.alarms,
		Dial: func(ctx context.Context, client string, i int) (net.Conn, error) {
			return c.Net.Attach(client).Dial(ctx, c.machines[i].name+mqttPort)
		}})
	if err != nil {
		h.Violation("%v", err)
	}
	return w
}
