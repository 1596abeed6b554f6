//go:build manual && linux

package manual

import "testing"

func TestAMQPProgram(t *testing.T) {
	t.Parallel()
	h := newWorkstation(t)
	h.write("program.py", readPage(t, "docs/use/amqp.md").code("python"))
	h.start("node", "warren serve")
	h.await("warren health")
	h.run("python3 program.py", "order 42")
	h.await(drained)
}
