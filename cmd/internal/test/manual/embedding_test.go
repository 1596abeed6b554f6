//go:build manual && linux

package manual

import (
	"path/filepath"
	"testing"
)

func TestEmbedding(t *testing.T) {
	t.Parallel()
	embedding := readPage(t, "docs/start/embedding.md")
	h := buildProgram(t, embedding.code("go"))
	h.run("./program; ./program", embedding.code("text"))
}

// buildProgram returns a workstation with ./program, which is built in Warren's module. .ci/install
// checks the import from another module.
func buildProgram(t *testing.T, source string) *host {
	module, err := filepath.Abs(repository)
	check(t, err)
	h := newWorkstation(t)
	h.env = append(h.env, "MODULE="+module)
	h.write("main.go", source)
	h.run(`gofmt main.go | diff main.go -; go build -C "$MODULE" -o "$PWD/program" "$PWD/main.go"`)
	return h
}
