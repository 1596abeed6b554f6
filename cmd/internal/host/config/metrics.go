package config

import "github.com/warrenmq/warren/broker/server"

// maxMetricsQueues is the highest value of --metrics-max-queues.
const maxMetricsQueues = 1_000_000

// Metrics holds the settings for Prometheus metrics.
type Metrics struct {
	MetricsAddr      string `env:"WARREN_METRICS_ADDR" placeholder:"HOST:PORT" group:"Addresses" help:"Listen address of an additional port that serves only the metrics, such as :15692 for scrape configurations written for RabbitMQ. --http-addr serves them either way."`
	MetricsPath      string `env:"WARREN_METRICS_PATH" placeholder:"PATH" group:"Operation" help:"Further path at which --metrics-addr serves what /metrics does."`
	MetricsPerObject bool   `env:"WARREN_METRICS_PER_OBJECT" group:"Operation" help:"Make --metrics-addr answer /metrics with the series of /metrics/per-object."`
	MetricsMaxQueues Count  `env:"WARREN_METRICS_MAX_QUEUES" default:"500" group:"Operation" help:"Number of queues that get metrics of their own, largest first; connections and channels have the same limit. With 0, the metrics hold only totals and reveal no names of queues or vhosts."`
}

func (s *Serve) checkMetrics(c *check, usedBy map[string]string) {
	c.count("metrics-max-queues", s.MetricsMaxQueues, 0, maxMetricsQueues)
	c.optionalAddress("metrics", s.MetricsAddr, usedBy)
}

func (s *Serve) applyMetrics(config *server.Config) {
	config.Metrics = server.Metrics{Addr: s.MetricsAddr, MaxQueues: s.MetricsMaxQueues.N, Path: s.MetricsPath,
		PerObject: s.MetricsPerObject, Open: s.StatusAccess == "metrics-port"}
}
