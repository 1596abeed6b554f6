package systems

import "context"

// RabbitMQWithSTOMP is like RabbitMQFrom, with the STOMP plugin.
func RabbitMQWithSTOMP(scripts string) (System, error) {
	installed, err := findRabbitMQ(scripts)
	installed.plugins = "rabbitmq_stomp"
	return System{Name: "rabbitmq", start: func(ctx context.Context, delays Delays) (*Cluster, error) {
		return installed.launch(ctx, delays, func(r *rabbitMQ, ctx context.Context) error { return r.startWithPlugin(ctx, &r.STOMP) })
	}}, err
}
