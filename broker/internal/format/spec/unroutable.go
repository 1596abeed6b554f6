package spec

// Unroutable is what a shovel does with a message that its destination's exchange routes to no queue.
type Unroutable string

// The values of dest-unroutable. A stored definition without that key has the mode "", and drops too.
const (
	Wait Unroutable = "wait"
	Drop Unroutable = "drop"
	// WaitByDefault is stored for a new shovel whose user has named no mode. It is never shown.
	WaitByDefault Unroutable = "wait-by-default"
)

// Waits reports whether a shovel keeps an unroutable message in its source.
func (u Unroutable) Waits() bool { return u == Wait || u == WaitByDefault }

const unroutableKey = "dest-unroutable"

func (f *fields) unroutable() Unroutable {
	switch v := f.values[unroutableKey]; {
	case isEmpty(v):
		f.take(unroutableKey)
		return ""
	case v == string(WaitByDefault):
		f.take(unroutableKey)
		return WaitByDefault
	}
	return Unroutable(f.keyword(unroutableKey, string(Wait), string(Drop)))
}

// MovesToExchange reports whether a shovel routes messages that have no other copy: it takes them from
// a queue, and publishes them to an exchange.
func (s *Spec) MovesToExchange() bool { return s.Source.Queue != "" && s.Destination.Queue == "" }

// WithDefaultMode returns a valid definition with the mode WaitByDefault.
func WithDefaultMode(value string) string {
	f, _ := readFields(value)
	f.values[unroutableKey] = string(WaitByDefault)
	return f.encode()
}

// AsWritten returns a stored definition without the mode WaitByDefault. Tools compare what they read with
// what they have written, and RabbitMQ refuses the key.
func AsWritten(stored string) string {
	if f, err := readFields(stored); err == nil && f.take(unroutableKey) == string(WaitByDefault) {
		return f.encode()
	}
	return stored
}
