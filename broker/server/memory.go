package server

// Memory divides a node's memory budget. All fields are in bytes. A zero field disables that limit,
// or selects the default of the package that enforces it.
type Memory struct {
	Live      uint64 // live heap size above which publishing is blocked
	Bodies    int64  // cache for bodies that are already in message files
	Stored    int64  // that cache plus the message index; a larger index shrinks the cache
	Unwritten int64  // bodies not yet in a message file; publishing is blocked above it
	InFlight  int64  // commands from all connections that are not applied yet
}

// snapshotsInUnwritten is how many snapshot intervals fit in Memory.Unwritten: one being written,
// one accumulating, and headroom for a temporarily slow disk.
const snapshotsInUnwritten = 4

// Divide splits a node's total memory budget. Live is three quarters of it; the rest is for
// uncollected garbage, stacks and buffers, so the process stays within the budget if that is also
// the Go runtime's memory limit. Stored and Unwritten together stay below three quarters of Live,
// where publishers start to be throttled.
func Divide(budget uint64) Memory {
	part := func(of uint64) int64 { return int64(budget / of) }
	return Memory{Live: budget / 4 * 3, Bodies: part(4), Stored: part(8) * 3, Unwritten: part(8), InFlight: part(16)}
}
