package route

import (
	"errors"
	"math"
	"math/bits"
	"strconv"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// HashIndex chooses one binding of an exchange by weighted rendezvous hashing. Each destination
// derives an exponentially distributed distance from its name and the message's key, and the lowest
// distance per weight wins. The choice is therefore proportional to the weights and independent of
// binding order, and adding or removing a destination moves only the keys that it gains or loses.
//
// Memory and time are linear in the number of bindings and independent of the weights. The choice
// is replicated behaviour, so the arithmetic is integer and may change only with a feature level.
type HashIndex[B Binding] struct {
	header     *string                        // the header to hash, or nil
	property   func(properties []byte) []byte // reads the property to hash, or is nil
	random     bool                           // hash all that varies between messages
	weighted   bool                           // binding keys are weights
	candidates []candidate[B]                 // unordered; a binding's InIndex is its index
}

// candidate is one binding. Bindings to the same destination share a seed, so only the greatest of
// their weights counts.
type candidate[B Binding] struct {
	seed, weight uint64
	number       uint64 // of the destination
	binding      B
}

// hashProperties maps the values of the hash-property argument to their readers.
var hashProperties = map[string]func(properties []byte) []byte{
	"correlation_id": table.CorrelationID,
	"message_id":     table.MessageID,
	"timestamp":      table.EncodedTimestamp,
}

// NewHashIndex returns nil unless the routing type routes by hash.
func NewHashIndex[B Binding](routes string, arguments []table.Field) *HashIndex[B] {
	if routes == ModulusHash || routes == LocalRandom || routes == Random {
		return &HashIndex[B]{random: routes != ModulusHash}
	}
	if routes != ConsistentHash {
		return nil
	}
	h := &HashIndex[B]{weighted: true}
	if f := table.Find(arguments, "hash-header"); f != nil {
		name := string(f.Value)
		h.header = &name
	} else if f := table.Find(arguments, "hash-property"); f != nil {
		h.property = hashProperties[string(f.Value)]
	}
	return h
}

// CheckHashArguments validates the arguments of an x-consistent-hash exchange, with RabbitMQ's
// error texts.
func CheckHashArguments(arguments []table.Field) command.Result {
	header, property := table.Find(arguments, "hash-header"), table.Find(arguments, "hash-property")
	for _, f := range []*table.Field{header, property} {
		if f != nil && f.Tag != 'S' {
			return command.Invalid("%s must be a string, not of type '%s'", f.Name, f.TypeName())
		}
	}
	switch {
	case header != nil && property != nil:
		return command.Invalid("hash-header and hash-property are mutually exclusive")
	case property != nil && hashProperties[string(property.Value)] == nil:
		return command.Invalid("Unsupported property: %.255s", property.Value)
	}
	return command.Result{}
}

// ParseWeight reads the binding key of an x-consistent-hash exchange, with RabbitMQ's error texts.
func ParseWeight(key string) (uint64, command.Result) {
	weight, err := strconv.ParseInt(key, 10, 64)
	switch {
	case key == "":
		return 0, command.Invalid("The binding key must be an integer: <<>>")
	case errors.Is(err, strconv.ErrSyntax):
		return 0, command.Invalid("The binding key must be an integer: <<%q>>", key)
	case weight < 1:
		return 0, command.Invalid("The binding key must be greater than 0")
	case err != nil:
		return 0, command.Invalid("The binding key must be an integer of at most %d", int64(math.MaxInt64))
	}
	return uint64(weight), command.Result{}
}

// Destination identifies the queue or the exchange that a binding leads to.
type Destination struct {
	Number  uint64
	Name    string
	IsQueue bool
}

// Add adds a binding with its key.
func (h *HashIndex[B]) Add(b B, key string, to Destination) {
	c := candidate[B]{weight: 1, seed: digest.String(digest.SeedExchange, to.Name), number: to.Number, binding: b}
	if to.IsQueue {
		c.seed = digest.String(digest.SeedQueue, to.Name)
	}
	if h.weighted {
		c.weight, _ = ParseWeight(key)
	}
	b.Positions()[InIndex] = len(h.candidates)
	h.candidates = append(h.candidates, c)
}

// Clear removes all bindings.
func (h *HashIndex[B]) Clear() { h.candidates = nil }

// Remove removes a binding.
func (h *HashIndex[B]) Remove(b B) {
	at, last := b.Positions()[InIndex], len(h.candidates)-1
	h.candidates[at] = h.candidates[last]
	h.candidates[at].binding.Positions()[InIndex] = at
	h.candidates[last] = candidate[B]{}
	h.candidates = h.candidates[:last]
}

// keyOf hashes the value that selects a message's destination. All messages that lack the header or
// property have the same key. CC and BCC play no part.
func (h *HashIndex[B]) keyOf(routingKey string, properties []byte) uint64 {
	switch {
	case h.property != nil:
		return digest.Bytes(0, h.property(properties))
	case h.header == nil:
		return digest.String(0, routingKey)
	}
	tag, value, ok := table.Header(properties, *h.header)
	if !ok {
		tag, value = 'V', nil
	}
	var short [128]byte
	return digest.Bytes(0, table.AppendCanonical(short[:0], tag, value))
}

// Choose returns the binding that a message follows, or the zero value if there are no bindings.
// Only the random types use salt.
func (h *HashIndex[B]) Choose(routingKey string, properties []byte, salt int64) (none B) {
	if len(h.candidates) == 0 {
		return none
	}
	key := h.keyOf(routingKey, properties)
	if h.random {
		key = digest.Bytes(digest.Mix(key, uint64(salt)), properties)
	}
	best := &h.candidates[0]
	nearest := distance(best.draw(key))
	for i := 1; i < len(h.candidates); i++ {
		c := &h.candidates[i]
		x := c.draw(key)
		// A distance is never below its draw, so most candidates lose without a logarithm.
		if lessRatio(nearest, best.weight, uint64(x), c.weight) {
			continue
		}
		d := nearest
		if c.seed != best.seed {
			d = distance(x)
		}
		if lessRatio(d, c.weight, nearest, best.weight) ||
			!lessRatio(nearest, best.weight, d, c.weight) && c.precedes(best) {
			best, nearest = c, d
		}
	}
	return best.binding
}

// draw returns a uniformly distributed number for this destination and a message's key.
func (c *candidate[B]) draw(key uint64) uint32 { return uint32(digest.Mix(c.seed, key) >> 32) }

// precedes breaks a tie. Object numbers decide only between names whose 64-bit hashes collide.
func (c *candidate[B]) precedes(other *candidate[B]) bool {
	if c.seed != other.seed {
		return c.seed < other.seed
	}
	return c.number < other.number
}

// distance returns -log2(1 - x/2³²) with 32 fractional bits, rounded up. It is at least x.
func distance(x uint32) uint64 {
	n := 1<<32 - uint64(x)
	log := uint64(bits.Len64(n) - 1)
	mantissa := n << (63 - log) // in [1, 2), with 63 fractional bits
	for range 32 {              // each squaring yields one bit of the logarithm
		square, _ := bits.Mul64(mantissa, mantissa)
		bit := square >> 63
		log, mantissa = log<<1|bit, square<<(1-bit)
	}
	return 32<<32 - log
}

// lessRatio reports whether a/b < c/d.
func lessRatio(a, b, c, d uint64) bool {
	leftHigh, leftLow := bits.Mul64(a, d)
	rightHigh, rightLow := bits.Mul64(c, b)
	return leftHigh < rightHigh || leftHigh == rightHigh && leftLow < rightLow
}
