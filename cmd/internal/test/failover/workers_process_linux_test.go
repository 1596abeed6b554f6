//go:build processes && clients

package failover

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// worker is a framework's process together with its queue. Only the test's goroutine may use it.
type worker struct {
	framework
	t    *testing.T
	urls []string // of all nodes, in the order in which the worker should try them
	api  string   // URL of the management API

	dir        string
	prefetch   int
	sent       []string
	supervised bool // an exit causes a restart instead of a failure
	restarts   int

	output *os.File
	cmd    *exec.Cmd
	exited chan struct{}
}

// prepare creates the queues, the policy and the worker's files.
func (w *worker) prepare(fault workerFault) {
	const quorum = `{"durable": true, "arguments": {"x-queue-type": "quorum"}}`
	w.put("queues/%2F/jobs", quorum)
	w.put("queues/%2F/dead", quorum)
	w.setPolicy(fault.policy)

	w.dir, w.prefetch = w.t.TempDir(), fault.prefetch
	proctest.Must(w.t, os.WriteFile(w.path("events"), nil, 0o644))
	proctest.Must(w.t, os.WriteFile(w.path("hold"), nil, 0o644))
	var err error
	w.output, err = os.Create(w.path("output"))
	proctest.Must(w.t, err)
	w.t.Cleanup(func() {
		w.kill()
		w.output.Close()
		if w.t.Failed() || *logsFlag {
			w.t.Logf("events:\n%s\noutput of the worker:\n%s", w.read("events"), w.read("output"))
		}
	})
}

func (w *worker) setPolicy(keys string) {
	w.put("policies/%2F/jobs", `{"pattern": "^jobs$", "apply-to": "queues", "definition":
		{"dead-letter-exchange": "", "dead-letter-routing-key": "dead", `+keys+`}}`)
}

func (w *worker) put(path, body string) {
	w.t.Helper()
	_, _, err := proctest.Request(httpClient, http.MethodPut, w.api+path, body)
	proctest.Must(w.t, err)
}

func (w *worker) path(name string) string { return filepath.Join(w.dir, name) }

func (w *worker) read(name string) string {
	text, err := os.ReadFile(w.path(name))
	proctest.Must(w.t, err)
	return string(text)
}

// start runs the worker in its own process group, which includes Celery's pool.
func (w *worker) start() {
	file := filepath.Join(proctest.Env(w.t, "WORKERS_DIR"), w.file)
	cmd := exec.Command(file)
	if w.interpreter != "" {
		cmd = exec.Command(w.interpreter, file)
	}
	cmd.Dir, cmd.Stdout, cmd.Stderr = w.dir, w.output, w.output
	cmd.Env = append(os.Environ(), "BROKER_URLS="+strings.Join(w.urls, ";"), fmt.Sprint("PREFETCH=", w.prefetch),
		"CELERY_BROKER_URL=", "C_FORCE_ROOT=1")
	cmd.SysProcAttr = childAttributes()
	cmd.SysProcAttr.Setpgid = true
	proctest.Must(w.t, cmd.Start())
	exited := make(chan struct{})
	w.cmd, w.exited = cmd, exited
	go func() {
		_ = cmd.Wait() // await reports the status
		close(exited)
	}()
}

func (w *worker) signal(s syscall.Signal) { proctest.Must(w.t, syscall.Kill(-w.cmd.Process.Pid, s)) }

func (w *worker) kill() {
	if w.cmd != nil {
		_ = syscall.Kill(-w.cmd.Process.Pid, syscall.SIGKILL) // the group may be empty
		<-w.exited
	}
}

// release lets the waiting jobs finish.
func (w *worker) release() { proctest.Must(w.t, os.Remove(w.path("hold"))) }

// send publishes jobs, and waits for their confirms.
func (w *worker) send(names ...string) {
	w.t.Helper()
	conn, err := amqp.Dial(w.urls[0])
	proctest.Must(w.t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	proctest.Must(w.t, err)
	proctest.Must(w.t, ch.Confirm(false))
	for _, name := range names {
		confirm, err := ch.PublishWithDeferredConfirm("", "jobs", false, false, amqp.Publishing{
			ContentType: "application/json", ContentEncoding: "utf-8", DeliveryMode: amqp.Persistent,
			Body: fmt.Appendf(nil, w.envelope, name)})
		proctest.Must(w.t, err)
		if !confirm.Wait() {
			w.t.Fatalf("job %s was not confirmed", name)
		}
	}
	w.sent = append(w.sent, names...)
}

// await polls ok until it returns nil. Meanwhile, an exit of the worker fails the test at once,
// unless it is expected. A supervisor would not restart a worker after a status of 0.
func (w *worker) await(what string, ok func() error) {
	w.t.Helper()
	await(w.t, minTimeout, what, func() error {
		select {
		case <-w.exited:
			if !w.supervised && w.onLoss != exits || w.cmd.ProcessState.Success() {
				w.t.Fatalf("the worker exited (%v) while the test waited for %s", w.cmd.ProcessState, what)
			}
			w.restarts++
			w.start()
		default:
		}
		return ok()
	})
}

func (w *worker) count(text string) int { return strings.Count(w.read("events"), text) }

// awaitEvents waits until the jobs have logged a line at least n times.
func (w *worker) awaitEvents(line string, n int) {
	w.t.Helper()
	w.await(fmt.Sprintf("the event %q", line), func() error { return w.hasLogged(line+"\n", n) })
}

func (w *worker) hasLogged(text string, n int) error {
	if got := w.count(text); got < n {
		return fmt.Errorf("got it %d times, want %d", got, n)
	}
	return nil
}

type queueCounts struct {
	Consumers int `json:"consumers"`
	Ready     int `json:"messages_ready"`
	Unacked   int `json:"messages_unacknowledged"`
}

type queueStatus struct {
	queueCounts
	Details []struct {
		Channel struct {
			Connection string `json:"connection_name"`
		} `json:"channel_details"`
	} `json:"consumer_details"`
}

func (w *worker) queue(name string) (status queueStatus, err error) {
	_, text, err := proctest.Request(httpClient, http.MethodGet, w.api+"queues/%2F/"+name, "")
	if err == nil {
		err = json.Unmarshal(text, &status)
	}
	return status, err
}

func (w *worker) awaitQueue(name string, want queueCounts) {
	w.t.Helper()
	w.await("the queue "+name, func() error {
		got, err := w.queue(name)
		if err == nil && got.queueCounts != want {
			return fmt.Errorf("got %+v, want %+v", got.queueCounts, want)
		}
		return err
	})
}
