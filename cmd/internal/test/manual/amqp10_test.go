//go:build manual && linux

package manual

import "testing"

func TestAMQP10Program(t *testing.T) {
	t.Parallel()
	page := readPage(t, "docs/use/amqp10.md")
	h := buildProgram(t, page.code("go"))
	h.start("node", "warren serve")
	h.await(page.code("sh"))
	h.run("./program", "order 42")
	h.await(drained)
}
