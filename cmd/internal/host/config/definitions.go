package config

import "github.com/warrenmq/warren/broker/server"

// Definitions holds the settings for the import of definitions at startup, and for new objects.
type Definitions struct {
	LoadDefinitions string `env:"WARREN_LOAD_DEFINITIONS" placeholder:"PATH" group:"Node" help:"Definitions file in RabbitMQ's format, or a directory of .json files, to import when the cluster starts or the contents have changed. The leader imports it, so use the same one on every node."`

	DefaultQueueType string `env:"WARREN_DEFAULT_QUEUE_TYPE" values:"classic,quorum,stream" placeholder:"TYPE" group:"Clients" help:"Type of new queues that are declared without x-queue-type, in vhosts without a default type of their own: classic, quorum or stream. Use the same value on every node."`
	RelaxedRedeclare bool   `env:"WARREN_RELAXED_REDECLARE" group:"Clients" help:"Let clients redeclare a quorum queue as a classic one. Use the same value on every node."`
	VhostDefaults    string `env:"WARREN_VHOST_DEFAULTS" placeholder:"JSON" group:"Clients" help:"List of the limits and operator policies that new vhosts get; see docs/operate/shared-clusters.md. Use the same value on every node."`
}

func (s *Serve) applyDefinitions(config *server.Config) {
	config.Broker.Defaults.QueueType, config.Broker.Defaults.RelaxedRedeclare = s.DefaultQueueType, s.RelaxedRedeclare
	config.Definitions = server.Definitions{Path: s.LoadDefinitions, VhostDefaults: s.VhostDefaults,
		KeepGuest: s.DefaultUser+s.DefaultPassword+s.DefaultPasswordFile != ""}
}
