package nodeinfo

const (
	// NamePrefix turns a node ID into the name@host form that RabbitMQ tools expect.
	NamePrefix = "warren@"
	// CompatibleVersion is the RabbitMQ version that a node reports to those tools.
	CompatibleVersion = "3.13.7"
)
