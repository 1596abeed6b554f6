package frontend

import (
	"maps"
	"slices"
	"sync"
)

// uploads tracks a channel's bodies that are being sent to the log in parts and whose publish has
// not been submitted yet. All clients of the cluster share a budget of fsm.MaxUploadBytes, so an
// abandoned upload must be dropped without waiting for its connection to close. The zero value is
// empty. It is safe for concurrent use.
type uploads struct {
	mu      sync.Mutex
	numbers map[uint64]struct{}
}

func (u *uploads) add(number uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.numbers == nil {
		u.numbers = map[uint64]struct{}{}
	}
	u.numbers[number] = struct{}{}
}

// remove stops tracking a body that was sent in parts. Once the message's publish has been
// submitted, the state machine frees the parts whether or not the publish succeeds.
func (u *uploads) remove(number uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.numbers, number)
}

// takeAll stops tracking all bodies that are being sent in parts, and returns their numbers in
// ascending order.
func (u *uploads) takeAll() []uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	numbers := slices.Sorted(maps.Keys(u.numbers))
	u.numbers = nil
	return numbers
}

// abandonUpload frees the parts already sent to the Raft log for a message that will not be
// published. It does nothing if number is 0, which means that the body was not sent in parts.
func (c *Channel) abandonUpload(number uint64) {
	if number != 0 {
		c.uploads.remove(number)
		c.session.backend.DropUpload(number)
	}
}

// abandonUploads frees the body parts that a closing channel has sent to the Raft log for messages
// that it has not published.
func (c *Channel) abandonUploads() {
	for _, number := range c.uploads.takeAll() {
		c.session.backend.DropUpload(number)
	}
}
