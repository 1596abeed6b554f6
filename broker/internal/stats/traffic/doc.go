// Package traffic counts what clients do, and derives rates and short histories from the counts.
//
// A Meter holds the counts of one channel, connection or queue, and costs one atomic addition per
// update. An Account sums the meters of a vhost, including the closed ones. A Recorder stores the
// changes between periodic samples of any object's Values, and a Report reads them. A History keeps
// a coarser record for longer, and can be merged with that of another node.
//
// The package starts no goroutine, and calls nothing outside itself while it holds a lock.
package traffic
