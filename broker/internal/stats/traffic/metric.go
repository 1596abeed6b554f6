package traffic

// Metric identifies a counter or a gauge. All are counters, unless noted.
type Metric uint8

// The metrics that a Meter counts.
const (
	Publish Metric = iota
	Confirm
	ConfirmRequested // publishes that need a confirm
	ReturnUnroutable
	DropUnroutable
	Deliver
	DeliverNoAck
	Get
	GetNoAck
	GetEmpty
	Redeliver
	Ack
	ReceivedBytes
	Reads // from a socket
	SentBytes
	Writes // to a socket

	metered // number of metrics that a Meter counts
)

// The metrics that are read from elsewhere when a sample is taken.
const (
	PublishIn Metric = iota + metered
	PublishOut
	Ready   // gauge
	Unacked // gauge
	// Stalled is the time in ms for which a queue had consumers, of which none could take a message.
	Stalled
	ConnectionsOpened
	ConnectionsClosed
	ChannelsOpened
	ChannelsClosed
	QueuesDeclared
	QueuesCreated
	QueuesDeleted

	metrics // number of all metrics
)

// Values holds one value for each Metric.
type Values [metrics]int64

// Add adds other to v.
func (v *Values) Add(other *Values) {
	for m := range v {
		v[m] += other[m]
	}
}

// Sum returns the total of some metrics.
func (v *Values) Sum(of ...Metric) (sum int64) {
	for _, m := range of {
		sum += v[m]
	}
	return sum
}
