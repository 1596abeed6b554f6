// Package latency provides the lock-free histogram behind the broker's latency metrics, and a
// history of percentiles. Both are cheap enough to update for every log entry.
package latency
