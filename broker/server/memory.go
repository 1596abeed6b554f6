package server

// Memory divides a node's memory budget. All fields are in bytes. A zero field disables that limit,
// or selects the default of the package that enforces it.
type Memory struct {
	Live      uint64 // live heap size above which publishing is blocked
	Bodies    int64  // cache for bodies that are already in message files
	Stored    int64  // limit on the body cache plus the message index; a larger index shrinks the cache
	Unwritten int64  // limit on bodies not yet in a message file; publishing is blocked above it
	InFlight  int64  // limit on the commands, from all connections, that are not applied yet
	Budget    uint64 // the whole budget, which limits the size of a message
}

// snapshotsInUnwritten is the ratio of Memory.Unwritten to the amount of data that triggers a
// snapshot. It leaves room for the data of the snapshot being written, the data accumulating for
// the next one, and a temporarily slow disk.
const snapshotsInUnwritten = 4

// Divide splits a node's total memory budget. [Memory.Live] gets three quarters of it. The rest is
// for uncollected garbage, stacks and buffers, so the process stays within the budget if that is
// also the Go runtime's memory limit. [Memory.Stored] and [Memory.Unwritten] together stay below
// three quarters of Memory.Live, the point at which publishers start to be throttled.
func Divide(budget uint64) Memory {
	part := func(of uint64) int64 { return int64(budget / of) }
	return Memory{Live: budget / 4 * 3, Bodies: part(4), Stored: part(8) * 3, Unwritten: part(8), InFlight: part(16),
		Budget: budget}
}
