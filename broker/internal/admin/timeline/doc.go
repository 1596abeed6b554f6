// Package timeline keeps the recent changes of a cluster as one node has observed them. It derives
// them by comparing successive observations, holds them in memory only, and starts no goroutine.
package timeline
