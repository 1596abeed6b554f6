package broker

// Defaults holds settings for all vhosts. Those of the leader apply.
type Defaults struct {
	// QueueType is the default queue type of the vhosts that have none: "classic", "quorum", "stream"
	// or "".
	QueueType string
	// RelaxedRedeclare lets a client redeclare a quorum queue as a classic one.
	RelaxedRedeclare bool
	// NewVhost returns the limits and policies with which a vhost is created. It may be nil.
	NewVhost func(name string) []Change
}

// currentDefaults adds what the state implies to the configured defaults.
func (l *leadership) currentDefaults() Defaults {
	d := l.defaults
	if d.QueueType == "" && l.machine.HasRabbitMQDefaults() {
		d.QueueType = "classic"
	}
	return d
}

// Defaults returns the leader's settings. NewVhost is not nil.
func (i *Importer) Defaults() Defaults { return i.leadership.currentDefaults() }

// DefaultQueueType returns the leader's [Defaults.QueueType].
func (i *Inspection) DefaultQueueType() string { return i.leadership.currentDefaults().QueueType }
