// Package latency provides the lock-free histogram behind the broker's latency metrics. It is cheap
// enough to update for every log entry.
package latency
