//go:build race

package chaos

// memoryFactor scales the memory tolerance for the overhead of the race detector.
const memoryFactor = 8
