//go:build manual && linux

package manual

import (
	"path/filepath"
	"testing"
)

func TestAMQP10Program(t *testing.T) {
	t.Parallel()
	page := readPage(t, "docs/use/amqp10.md")
	module, err := filepath.Abs(repository)
	check(t, err)
	h := newWorkstation(t)
	h.env = append(h.env, "MODULE="+module)
	h.write("main.go", page.code("go"))
	h.run(`gofmt main.go | diff main.go -; go build -C "$MODULE" -o "$PWD/program" "$PWD/main.go"`)
	h.start("node", "warren serve")
	h.await(page.code("sh"))
	h.run("./program", "order 42")
	h.await(drained)
}
