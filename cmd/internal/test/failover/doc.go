// Package failover holds tests of whole clusters: real warren processes on loopback that are killed with -9, paused,
// stopped, emptied and talked nonsense to while clients work. The tests read as stories; TEST_FULL=1 adds repetitions.
// Only the long forms, which run with -long and need an idle machine, assert on speed.
package failover
