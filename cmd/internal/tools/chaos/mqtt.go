package chaos

import (
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/broker/history/mqttcheck"
	"github.com/warrenmq/warren/fsm"
)

// startMQTT returns nil if the cluster cannot reach fsm.LevelMQTT. Otherwise the caller must stop the
// workload.
func (r *run) startMQTT(ctx context.Context) (*mqttcheck.Workload, error) {
	if ok, err := r.cluster.awaitFeatureLevel(ctx, fsm.LevelMQTT); err != nil || !ok {
		return nil, err
	}
	user, password := r.cluster.access.Credentials()
	pace := min(max(50/r.Rate, 0.005), 0.25) // seconds; 50 ms at the default rate
	return mqttcheck.Start(ctx, mqttcheck.Config{Nodes: len(r.cluster.nodes), User: user, Password: password, Seed: r.Seed, Alarms: true,
		History: r.history, Pace: time.Duration(pace * float64(time.Second)), Patience: answerTimeout,
		Dial: func(ctx context.Context, _ string, node int) (net.Conn, error) {
			reach := r.cluster.net.Reach(node)
			return r.cluster.dialEither(ctx, reach.MQTT, reach.MQTTS)
		}})
}

// finishMQTT runs the final checks of the MQTT clients, and returns their connections.
func (r *run) finishMQTT() []amqpcheck.Connection {
	if r.mqtt == nil {
		return nil
	}
	result := r.mqtt.Finish()
	r.logf("MQTT: checked %d messages of QoS 1 and %d of QoS 2, %d shared and %d retained deliveries, and %d wills",
		result.QoS1, result.QoS2, result.Shared, result.Retained, result.Wills)
	return result.Connections
}
