package spec

// Unroutable is what a shovel does with a message that its destination's exchange routes to no queue.
type Unroutable string

// The values of dest-unroutable. A stored definition without that key has the mode "", and drops too.
const (
	Wait Unroutable = "wait"
	Drop Unroutable = "drop"
)

const unroutableKey = "dest-unroutable"

func (f *fields) unroutable() Unroutable {
	if isEmpty(f.values[unroutableKey]) {
		f.take(unroutableKey)
		return ""
	}
	return Unroutable(f.keyword(unroutableKey, string(Wait), string(Drop)))
}

// MovesToExchange reports whether a shovel routes messages that have no other copy: it takes them from
// a queue, and publishes them to an exchange.
func (s *Spec) MovesToExchange() bool { return s.Source.Queue != "" && s.Destination.Queue == "" }

// WithUnroutable returns a definition with the given mode. The mode "" removes the key.
func WithUnroutable(value string, mode Unroutable) string {
	f, err := readFields(value)
	if err != nil {
		return value
	}
	f.take(unroutableKey)
	if mode != "" {
		f.values[unroutableKey] = string(mode)
	}
	return f.encode()
}
