package simulation

import (
	"os"
	"runtime/debug"
	"testing"
)

// TestMain reduces the GC frequency. With the simulation's small live heap, garbage collection
// would otherwise take a fifth of the CPU time.
func TestMain(m *testing.M) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(300)
	}
	os.Exit(m.Run())
}
