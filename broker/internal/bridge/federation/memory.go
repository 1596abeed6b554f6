package federation

import (
	"errors"
	"sync/atomic"
)

const (
	defaultMemory = 256 << 20
	// bindingBytes estimates a link's memory for one binding, without its arguments.
	bindingBytes = 256
)

var errBindingMemory = errors.New("the vhost's links copy too many bindings; " +
	"delete bindings or upstreams, or raise --memory")

// bindingMemory is a link's part of the bytes in which a vhost's links keep their copies of bindings.
type bindingMemory struct {
	free *atomic.Int64 // shared by those links
	own  int64
}

// resize changes the link's part, unless too little is free. Calls for one link must not overlap.
func (m *bindingMemory) resize(bytes int64) bool {
	if growth := bytes - m.own; m.free.Add(-growth) < 0 && growth > 0 {
		m.free.Add(growth)
		return false
	}
	m.own = bytes
	return true
}
