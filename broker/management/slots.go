package management

import (
	"bytes"
	"io"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	// A request body needs no slot up to smallBody bytes and fewValues JSON values. A decoded value
	// takes up to 700 bytes.
	smallBody = 32 << 10
	fewValues = 256
	// maxValues fits the largest field table and the rest of its request.
	maxValues = amqp091.MaxTableElements + fewValues
	// maxContainers does the same for arrays and objects, which take at least 5 of its 128 KiB each.
	maxContainers = 128<<10/5 + fewValues
)

// slotKind is a reason for which a request needs much memory. A request takes its slots in this order.
type slotKind uint8

const (
	mediumBodySlot slotKind = iota
	largeBodySlot
	valuesSlot
	messagesSlot
	sessionsSlot
	slotKinds
)

var slotTable = [slotKinds]struct {
	requests string
	limit    int
}{
	mediumBodySlot: {"HTTP requests over 32 KiB", 16},
	largeBodySlot:  {"HTTP publishes over 1 MiB", 2},
	valuesSlot:     {"HTTP requests with over 256 JSON values", 2},
	messagesSlot:   {"HTTP requests that read messages", 4},
	sessionsSlot:   {"HTTP requests that list AMQP 1.0 sessions", 4},
}

// Shortages describes the requests that wait for a slot.
func (a *api) Shortages() (list []string) {
	for kind, slots := range a.slots {
		list = append(list, slots.Shortages(slotTable[kind].requests, "vhost")...)
	}
	return list
}

// acquire waits for a slot, which the request holds until it ends.
func (c *call) acquire(kind slotKind) error {
	owner := fairshare.Owner{User: c.identity.Name}
	if c.inVhost {
		owner.Host = c.args[0]
	}
	c.held[kind] = c.slots[kind].Wait(c.ctx, owner, func() {
		_ = http.NewResponseController(c.w).SetReadDeadline(time.Now())
	})
	if c.held[kind] == nil {
		return unavailable("too many " + slotTable[kind].requests + " are in progress, and this one had no effect; try again")
	}
	return nil
}

func (c *call) releaseSlots() {
	for _, slot := range c.held {
		slot.Release()
	}
}

// admittedBody reads the request body. It takes a slot once it has read more than is allowed without.
func (c *call) admittedBody() ([]byte, error) {
	text, err := c.read(io.LimitReader(c.r.Body, smallBody+1))
	if err != nil || len(text) <= smallBody {
		return text, err
	}
	rest := func(kind slotKind) io.Reader {
		return io.MultiReader(bytes.NewReader(text), c.held[kind].Body(c.r.Body))
	}
	if c.r.ContentLength <= maxBody || c.bodyLimit <= maxBody { // includes an undeclared length
		if err := c.acquire(mediumBodySlot); err != nil {
			return nil, err
		}
		if text, err = c.read(io.LimitReader(rest(mediumBodySlot), maxBody+1)); err != nil || len(text) <= maxBody {
			return text, err
		}
	}
	if err := c.acquire(largeBodySlot); err != nil {
		return nil, err
	}
	return c.read(rest(largeBodySlot))
}

// admitValues precedes the decoding of a body with that many JSON values.
func (c *call) admitValues(n int) error {
	if n <= fewValues {
		return nil
	}
	return c.acquire(valuesSlot)
}
