package cli

import (
	"strings"
	"testing"
)

func TestBenchReportsWriteCoalescing(t *testing.T) {
	node := nodeWithQueue(t)
	const load = "bench --duration 100ms --rate 200 --timeout 1m"
	amqp := load + " --protocol amqp --servers " + node.amqp
	expectOutput(t, amqp, 0, "write coalescing: off")
	expectOutput(t, amqp+" --json", 0, `"coalesce_writes": false`)
	expectOutput(t, amqp+" --coalesce-writes", 0, "write coalescing: on")
	expectOutput(t, amqp+" --coalesce-writes --json", 0, `"coalesce_writes": true`)
	expectOutput(t, load+" --coalesce-writes", 2, "requires --protocol amqp or --against")
	if out := expectOutput(t, load+" --json", 0, "confirmed"); strings.Contains(out, "coalesce") {
		t.Errorf("the report of a native run mentions coalescing: %s", out)
	}
}
