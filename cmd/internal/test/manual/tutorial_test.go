//go:build manual && linux

package manual

import (
	"strings"
	"testing"
)

// program is one version of the tutorial's program, with its errors for each failure.
type program struct {
	language, file, command           string
	wrongPassword, nacked, unroutable string
}

var programs = []program{
	{"Python", "orders.py", "python3 orders.py", "ACCESS_REFUSED", "NackError", "UnroutableError"},
	{"Go", "orders.go", "./orders", "username or password", "was not confirmed", "is unroutable"},
}

// drained succeeds if the queue has neither ready nor unacknowledged orders.
const drained = `warren list queues --json | python3 -c '
import json, sys
assert [q["messages"] for q in json.load(sys.stdin) if q["name"] == "orders"] == [0]'`

func TestTutorial(t *testing.T) {
	t.Parallel()
	for _, p := range programs {
		t.Run(p.language, func(t *testing.T) {
			t.Parallel()
			tutorial := readPage(t, "docs/start/tutorial.md")
			h := newWorkstation(t)
			h.start("cluster", tutorial.section("Start a cluster").code("sh"))
			h.await("grep 'The cluster is ready' cluster.out")
			h.run(tutorial.section("Declare the queues").code("sh"))
			h.profile = tutorial.section("List the nodes").code("bash")
			p.start(h, tutorial)

			h.run(tutorial.section("The result").code("bash"), `"anvil"`, "delivery_limit")
			h.await("[ $(grep -c ^failed worker.out) -ge 6 ]")
			h.await(drained)

			h.profile += "export WARREN_SERVERS=127.0.0.1:5770,127.0.0.1:5870\n"
			p.checkNodeLoss(h)
			p.checkFailures(h)
		})
	}
}

// start follows the program's section and checks the result. The worker keeps running.
func (p program) start(h *host, tutorial page) {
	section := tutorial.section(p.language)
	h.write(p.file, section.code(strings.ToLower(p.language)))
	h.write("expected", tutorial.section("The result").code("text"))
	h.start("worker", section.code("bash"))
	h.await("[ -e worker.status ] || [ $(wc -l <worker.out) -ge $(wc -l <expected) ]")
	h.run("diff expected worker.out")
	h.await(drained)
}

// checkNodeLoss kills the node of the worker and of a publisher. The publisher cannot have finished
// by then, because its output is larger than a pipe's buffer. The node's supervisor is suspended,
// so that the programs have to use another address.
func (p program) checkNodeLoss(h *host) {
	h.run(`seq -f 'item-%02000.0f' 100 >items
		node=$(awk '$1 == "n1" { print $2 }' cluster.out)
		kill -STOP $(awk '/^PPid/ { print $2 }' /proc/$node/status)
		`+p.command+` publish $(<items) | {
			read -r first
			kill -KILL $node
			echo "$first"
			cat
		} >confirmed`, "reconnecting")
	h.run("sed 's/^/confirmed /' items | cmp - confirmed")
	h.await(drained)
	h.run("sed -n 's/^shipped item/item/p' worker.out | sort -u | cmp - items")
	h.run("cat worker.err", "reconnecting")
}

// checkFailures checks that the program ends with the cause if retrying cannot help.
func (p program) checkFailures(h *host) {
	publish := func(env, reason string) {
		h.t.Helper()
		output := h.fail(env+" "+p.command+" publish book", reason)
		if strings.Contains(output, "confirmed book") || strings.Contains(output, "is available") {
			h.t.Errorf("want no confirm and no further attempts after %q:\n%s", reason, output)
		}
	}
	publish("AMQP_URLS=${AMQP_URLS//:guest/:wrong}", p.wrongPassword)
	publish("AMQP_URLS=${AMQP_URLS//72\\//72/missing}", "NOT_ALLOWED")

	h.run("warren delete queue orders")
	h.await("[ -s worker.status ]")
	h.run("grep -x 1 worker.status; cat worker.err", "the consumer was cancelled")
	h.fail(p.command+" work", "NOT_FOUND")
	publish("", p.unroutable)

	h.run(`warren declare queue full --argument x-max-length=0 --argument x-overflow=reject-publish
		warren bind orders full`)
	publish("", p.nacked)

	h.run("warren delete exchange orders")
	publish("", "NOT_FOUND")
}
