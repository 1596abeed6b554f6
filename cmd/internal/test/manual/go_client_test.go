//go:build manual && linux

package manual

import (
	"go/format"
	"strings"
	"testing"
)

func TestGoClientWorker(t *testing.T) {
	t.Parallel()
	worker := readPage(t, "docs/use/go-client.md").section("A worker")
	h := buildProgram(t, worker.code("go"))
	h.start("node", "warren serve")
	h.await("warren health")
	h.run(`./program >worker.out & worker=$!
		until grep -q waiting worker.out; do kill -0 $worker; sleep 0.1; done
		warren publish '' invoices --body 42
		until grep -q 'attempt 3' worker.out; do kill -0 $worker; sleep 0.1; done
		kill -TERM $worker; wait $worker; cat worker.out`, worker.code("text"))
}

// The guide's snippets take the place of the worker's loop.
func TestGoClientSnippets(t *testing.T) {
	t.Parallel()
	guide := readPage(t, "docs/use/go-client.md")
	snippets := ""
	for _, title := range []string{"Publishing", "Requests and replies", "Leader changes"} {
		snippets += guide.section(title).code("go") + "check(err)\n"
	}
	const loop = "\tcheck(ch.Handle(ctx, \"invoices\", options, send))\n"
	source := strings.Replace(guide.section("A worker").code("go"), loop, "_ = options\n"+snippets, 1)
	formatted, err := format.Source([]byte(source))
	check(t, err)
	h := buildProgram(t, string(formatted))
	h.start("node", "warren serve")
	h.await("warren health")
	h.run("./program", "stored in 1 queue\ncancelled 1 message\n9.99\nstopped\n")
}
