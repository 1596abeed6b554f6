package definitions_test

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/admin/definitions"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

// world is a three-node cluster in virtual time. Its clients connect to a follower.
type world struct {
	*webtest.Cluster
	t            *testing.T
	log          nodetest.Log
	leader       *nodetest.Node
	anyone, root webtest.Client
}

func start(t *testing.T, configure ...func(*server.Config)) *world {
	t.Helper()
	w := &world{t: t}
	w.Cluster = webtest.Start(t, append(configure, w.log.Capture)...)
	w.connect()
	return w
}

func (w *world) connect() {
	var followers []*nodetest.Node
	w.leader, followers = w.Roles()
	w.anyone = w.Client("127.0.0.1", followers[0])
	w.root = w.anyone.As(webtest.Root)
}

func inWorld(t *testing.T, test func(*testing.T, *world), configure ...func(*server.Config)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := start(t, configure...)
		time.Sleep(5 * time.Second) // until the feature level has risen
		test(t, w)
	})
}

func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return v
}

// load imports a file and returns the report.
func (w *world) load(file string) *definitions.Report {
	w.t.Helper()
	return decode[*definitions.Report](w.t, w.root.Must("POST", "/api/definitions?report=true", file).Body)
}

func (w *world) export() string { return w.root.Must("GET", "/api/definitions", "").Body }

// withoutCommands fails the test if f adds an entry to the log.
func (w *world) withoutCommands(f func()) {
	w.t.Helper()
	before, _ := w.leader.Machine().Applied()
	f()
	if after, _ := w.leader.Machine().Applied(); after != before {
		w.t.Errorf("%d entries were added to the log", after-before)
	}
}

func shop(t testing.TB) string {
	data, err := os.ReadFile("../../admin/definitions/testdata/shop.json")
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// expectNotes checks that the notes contain the given texts, one each and in order.
func expectNotes(t *testing.T, notes []definitions.Note, want ...string) {
	t.Helper()
	for i := range max(len(notes), len(want)) {
		switch {
		case i >= len(notes):
			t.Errorf("no note with %s", want[i])
		case i >= len(want):
			t.Errorf("unexpected note %s", notes[i])
		case !strings.Contains(notes[i].String(), want[i]):
			t.Errorf("got the note %s, want one with %s", notes[i], want[i])
		}
	}
}
