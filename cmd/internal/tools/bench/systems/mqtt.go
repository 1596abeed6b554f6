package systems

import (
	"context"
	"fmt"
	"net"
	"os/user"

	"github.com/warrenmq/warren/cluster/loopback"
)

// MQTTWindow is the number of unacknowledged messages that every system allows an MQTT connection.
const MQTTWindow = 500

// RabbitMQWithMQTT is like RabbitMQFrom, with the MQTT plugin and quorum queues for sessions.
func RabbitMQWithMQTT(scripts string) (System, error) {
	installed, err := findRabbitMQ(scripts)
	installed.plugins = "rabbitmq_mqtt"
	installed.config = fmt.Sprintf("mqtt.durable_queue_type = quorum\nmqtt.prefetch = %d\n", MQTTWindow)
	return System{Name: "rabbitmq", start: func(ctx context.Context, delays Delays) (*Cluster, error) {
		return installed.launch(ctx, delays, func(r *rabbitMQ, ctx context.Context) error { return r.startWithPlugin(ctx, &r.MQTT) })
	}}, err
}

// Mosquitto returns one Mosquitto process that keeps any number of messages, in memory. Its cluster
// has no Protocol and no leader.
func Mosquitto(executable string) System {
	return System{Name: "mosquitto", start: func(ctx context.Context, delays Delays) (*Cluster, error) {
		c, err := newCluster("mosquitto", delays)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		if err := startMosquitto(ctx, c, executable); err != nil {
			c.Stop()
			return nil, err
		}
		return c, nil
	}}
}

func startMosquitto(ctx context.Context, c *Cluster, executable string) error {
	self, err := user.Current() // after a change of user, the process would outlive a killed parent
	if err != nil {
		return err
	}
	if c.MQTT, err = loopback.Addresses(1); err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(c.MQTT[0])
	config := fmt.Sprintf("listener %s %s\nuser %s\nallow_anonymous true\nset_tcp_nodelay true\n"+
		"max_inflight_messages %d\nmax_queued_messages 0\n", port, host, self.Username, MQTTWindow)
	p, err := c.newProcess("mosquitto", executable, []string{"-c", "config"}, nil, map[string]string{"config": config})
	if err != nil {
		return err
	}
	c.nodes = append(c.nodes, p)
	if err := p.Start(); err != nil {
		return err
	}
	return awaitListening(ctx, p, c.MQTT[0])
}
