package server_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
)

// The first log entry of a new leader must already appear in the apply latency histogram.
func TestApplyIsMeasured(t *testing.T) {
	s := nodetest.Serve(t, nodetest.Loopback(t))
	nodetest.Await(t, "an entry in the apply histogram", func() bool { return s.Broker().Stats().Apply.Sum != 0 })
}
