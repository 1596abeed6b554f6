package quota

type kind uint8

const (
	connection kind = iota
	channel
	consumer
	declaration // one that is not applied yet
	kinds
)

func (k kind) String() string {
	return [kinds]string{"connection", "channel", "consumer", "declaration"}[k]
}

// Estimates of memory, in bytes.
const (
	connectionBytes = 24 << 10 // on the node that holds it
	channelBytes    = 2304
	consumerBytes   = 1 << 10
	dispatcherBytes = 1536
	sourceBytes     = 1 << 10 // more for a consumer whose deliveries have tickets
	deliveringBytes = 4 << 10 // more for a dispatcher that has consumers
)

// largeArguments is the size from which a consumer's arguments or a client's properties count towards
// max-topology-bytes. Ordinary ones do not, so that a vhost at that limit can still be drained.
const largeArguments = 4 << 10

// Object is something that a client makes a node keep in memory.
type Object struct {
	kind      kind
	uncounted bool // only its memory counts
	memory    int64
	large     int64 // bytes that count towards max-topology-bytes
}

func withArguments(k kind, overhead int64, arguments []byte) Object {
	o := Object{kind: k, memory: overhead + 2*int64(len(arguments))} // the holder and the leader keep them
	if len(arguments) >= largeArguments {
		o.large = int64(len(arguments))
	}
	return o
}

// Connection returns a connection with the given client properties. One that a follower holds counts
// half, because a cluster has at least two followers to divide them.
func Connection(properties []byte, onFollower bool) Object {
	if onFollower {
		return withArguments(connection, connectionBytes/2, properties)
	}
	return withArguments(connection, connectionBytes, properties)
}

// Channel returns a channel.
func Channel() Object { return Object{kind: channel, memory: channelBytes} }

// Consumer returns a consumer. The first one of a queue also starts the queue's deliveries.
// Unless it is counted, max-consumers ignores it.
func Consumer(arguments []byte, first, counted bool) Object {
	o := withArguments(consumer, consumerBytes, arguments)
	if first {
		o.memory += deliveringBytes
	}
	o.uncounted = !counted
	return o
}

// WithSource adds the memory for a consumer that its client can resume.
func WithSource(o Object) Object {
	o.memory += sourceBytes
	return o
}

// Declaration returns a declaration in flight with the given fsm.Machine.Growth.
func Declaration(growth uint64, arguments []byte) Object {
	o := withArguments(declaration, 0, arguments)
	o.memory = int64(growth)
	return o
}
