//go:build unix

package cli

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// startTrace runs warren trace with its output in a pipe, and waits until the trace is active.
func startTrace(t *testing.T, flags string) *localRun {
	t.Helper()
	exe, err := os.Executable()
	must(t, err)
	r := &localRun{process: process{t: t}}
	r.cmd = exec.CommandContext(t.Context(), exe, words("trace --duration 1m --timeout 1m "+flags)...)
	r.cmd.Env = append(os.Environ(), asProgram+"=1")
	out, err := r.cmd.StdoutPipe()
	must(t, err)
	r.cmd.Stderr, r.lines = r.cmd.Stdout, bufio.NewScanner(out)
	must(t, r.cmd.Start())
	t.Cleanup(func() { _ = r.cmd.Wait() })
	r.await("tracing messages")
	return r
}

func TestTraceExplainsMissingMessages(t *testing.T) {
	node := nodeWithQueue(t)
	runLines(t, "declare queue work --argument x-dead-letter-exchange=amq.fanout", "bind amq.topic work --key order.*.paid",
		"declare queue brief --argument x-message-ttl=1", "declare queue short --argument x-max-length=1")
	runSteps(t, step{"trace --queue nope", 1, "", "nope"}, step{"trace --vhost nope", 1, "", "nope"},
		step{"trace --body 5000", 1, "", "body"}, step{"trace --trace-id x", 1, "", "trace_id"})

	trace := startTrace(t, "--exchange amq.topic --key order.# --header customer=42 --body 2")
	try("", words("publish amq.topic order.1.payed --header customer=42 --body text")...)
	trace.await(`published +amq.topic order.1.payed  by warren tool .*"customer":42.*of 4 bytes\) te$`)
	trace.await(`unroutable +amq.topic order.1.payed .*no binding`)

	runLines(t, "publish amq.topic order.1.paid --header customer=42 --body text")
	conn, err := amqp.Dial("amqp://" + node.amqp)
	must(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	deliveries, err := ch.Consume("work", "", false, false, false, false, nil)
	must(t, err)
	must(t, (<-deliveries).Reject(false))
	trace.await(`delivered +work  to guest@`)
	trace.await(`rejected +work  by guest@`)
	trace.await(`dead-lettered work -> q`)

	trace = startTrace(t, "--exchange ''")
	runLines(t, "publish '' brief --body x")
	trace.await(`expired +brief`)
	runLines(t, "publish '' short --body x --property message-id=oldest", "publish '' short --body x")
	trace.await(`dropped +short .*max-length is 1.* oldest\]`)
	if status := trace.stop(); status != 0 {
		t.Errorf("exit status %d after a signal", status)
	}
}

func TestInterruptedTraceListsWaitingMessages(t *testing.T) {
	nodeWithQueue(t)
	trace := startTrace(t, "--correlation-id task-7")
	runLines(t, "publish '' q --body x --property correlation-id=other", "publish '' q --body x --property correlation-id=task-7")
	const step = `stored +q  \(no consumer\) .* correlation task-7$`
	trace.await(step)
	must(t, trace.cmd.Process.Signal(os.Interrupt))
	trace.await("still wait or are unacknowledged: 1$")
	trace.await(step)
}

func TestTraceResumesAfterTheLeaderDies(t *testing.T) {
	r := startLocal(t, t.TempDir(), false)
	t.Setenv("WARREN_SERVERS", r.native)
	runLines(t, "declare queue q --durable", "cluster transfer-leader n1")
	first, _, _ := strings.Cut(r.native, ",")
	traces := []*localRun{startTrace(t, "--queue q --servers "+first), startTrace(t, "--queue q --http "+r.http)}
	must(t, syscall.Kill(r.pids["n1"], syscall.SIGKILL))
	for _, trace := range traces {
		trace.await(" gap ")
		trace.await("resumed")
	}
	runLines(t, "publish '' q --body x")
	for _, trace := range traces {
		trace.await("stored +q")
	}
}
