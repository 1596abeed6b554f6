package fsm

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/internal/base/table/tabletest"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

var encodeTable, properties, array = tabletest.Encode, tabletest.Properties, tabletest.Array

// harness drives a machine entry by entry and records the observer's last notification.
type harness struct {
	*testing.T
	*Machine
	index, term uint64
	now         int64
	observed    Applied
}

func newHarness(t *testing.T) *harness {
	w := &harness{T: t, term: 1, now: 1000}
	w.Machine = New(Options{Observer: observerFunc(func(a Applied) { w.observed = a })})
	return w
}

func (w *harness) do(commands ...Command) []Result {
	w.Helper()
	w.index++
	var b Batch
	b.Begin(w.term, w.index, w.now, 0)
	for _, c := range commands {
		b.Append(c)
	}
	results, err := w.Machine.Apply(w.index, w.term, b.Finish())
	must(w, err)
	checkHash(w.T, w.Machine)
	return results
}

// one applies an entry with a single command and returns its result.
func (w *harness) one(c Command) Result { w.Helper(); return w.do(c)[0] }

// queue declares a durable queue and returns its number.
func (w *harness) queue(name string) uint64 {
	w.Helper()
	return w.one(PutQueue{Vhost: 1, Name: name, Durable: true}).Queue
}

func (w *harness) publish(queue string, bodies ...string) {
	w.Helper()
	for _, b := range bodies {
		if r := w.one(&Publish{Vhost: 1, RoutingKey: queue, Properties: properties(nil, 2), Body: []byte(b)}); r.Routed != 1 {
			w.Fatalf("publish: %+v", r)
		}
	}
}

// bodies returns the bodies in a queue, with "!" appended to redelivered messages.
func (w *harness) bodies(queue uint64) string {
	w.Helper()
	out, _, err := w.Read(queue, 1, 1000, 1<<20, nil)
	must(w, err)
	var s []string
	for _, m := range out {
		s = append(s, string(m.Body)+map[bool]string{true: "!"}[m.Redelivered])
	}
	return strings.Join(s, " ")
}

func (w *harness) is(what string, got, want any) {
	w.Helper()
	if r, ok := got.(Result); ok {
		got = withoutBacklog(r)
	}
	if !reflect.DeepEqual(got, want) {
		w.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// withoutBacklog clears Longest, which depends on other publishes.
func withoutBacklog(r Result) Result {
	r.Longest = Backlog{}
	for i := range r.Parts {
		r.Parts[i] = withoutBacklog(r.Parts[i])
	}
	return r
}

// reload replaces the machine with one restored from its export.
func (w *harness) reload() {
	w.Helper()
	var b bytes.Buffer
	if _, err := w.Export(&b); err != nil {
		w.Fatal(err)
	}
	fresh := New(w.options)
	must(w, fresh.Replace(&b))
	w.Machine = fresh
}

// queueNumber returns the number of an existing queue.
func (w *harness) queueNumber(name string) uint64 {
	w.Helper()
	q, ok := w.Queue(1, name)
	if !ok {
		w.Fatal("no queue " + name)
	}
	return q.Number
}

var update = flag.Bool("update", false, "rewrite the golden files")

// samples returns every command at least once, decoded from the golden file of package command.
func samples(t testing.TB) (all []Command) {
	t.Helper()
	golden, err := os.ReadFile("internal/command/testdata/commands.golden")
	must(t, err)
	commands, _, _ := strings.Cut(string(golden), "\nentry ")
	for line := range strings.Lines(commands) {
		var op Opcode
		var name string
		var encoded []byte
		if _, err := fmt.Sscanf(line, "%d %s %x", &op, &name, &encoded); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		d := command.NewDecoder(encoded)
		c, err := d.Command(op)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		all = append(all, c)
	}
	return all
}

func (v *stateView) encode() []byte { return v.capture().encode() }

func (i *image) encode() []byte { return bytes.Join(i.pieces(), nil) }

// fataler is a test, a benchmark or a run of a property test.
type fataler interface {
	Helper()
	Fatalf(format string, arguments ...any)
}

func must(t fataler, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatalf("%v", err)
	}
}

func openSnapshots(t fataler, files vfs.FS, dir string, retain int) *snapshotstore.Store {
	t.Helper()
	s, err := snapshotstore.New(files, dir, retain, nil)
	must(t, err)
	return s
}
