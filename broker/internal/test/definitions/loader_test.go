package definitions_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

const adminFile = `{"users":[{"name":"admin","tags":"administrator","password_hash":"` + webtest.Hash + `"}]}`

// directory returns a directory with the given files, as pairs of name and content.
func directory(t *testing.T, files ...string) string {
	dir := t.TempDir()
	for ; len(files) > 0; files = files[2:] {
		if err := os.WriteFile(filepath.Join(dir, files[0]), []byte(files[1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func loading(path string) func(*server.Config) {
	return func(c *server.Config) { c.Definitions.Path = path }
}

func (w *world) changeLeader() {
	w.t.Helper()
	old := w.leader
	if err := old.Broker().HandOver(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
	w.Await("the old leader to stop serving", func() bool { return !old.Broker().Where().Serving })
	w.connect()
}

func TestLoadPrecedesClientsAndIsRepeatedOnlyByColdStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		keepData := nodetest.OnDisk(t.TempDir())
		// The first file refers to a vhost of the second.
		dir := directory(t, "a.json", `{"queues":[{"vhost":"v","name":"q"}]}`, "b.json", `{"vhosts":[{"name":"v"}]}`,
			"notes.txt", "not JSON")
		w := start(t, loading(dir), keepData)
		if w.leader.Machine().Totals().Queues != 1 {
			t.Error("the leader serves clients without the definitions")
		}
		w.root.Must("DELETE", "/api/queues/v/q", "")
		w.changeLeader()
		time.Sleep(10 * time.Second)
		w.root.Expect("GET", "/api/queues/v/q", "", 404, "")
		if w.log.Count("loaded definitions") != 1 || w.log.Count("has not loaded") != 0 ||
			strings.Contains(w.export(), "warren_loaded") {
			t.Error("the definitions were not loaded exactly once, or the record is exported")
		}
		for _, n := range w.Nodes {
			n.Stop()
		}
		start(t, loading(dir), keepData).root.Expect("GET", "/api/queues/v/q", "", 200, "")
	})
}

func TestFollowerLoadsItsOwnDefinitionsWhenItLeads(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		time.Sleep(5 * time.Second)
		if n := w.log.Count("the leader has not loaded this node's definitions"); n != 2 {
			t.Errorf("%d followers warned, want 2", n)
		}
		w.changeLeader()
		w.root.Expect("GET", "/api/queues/%2F/"+w.leader.ID, "", 200, "")
	}, func(c *server.Config) {
		c.Definitions.Path = directory(t, "a.json", `{"queues":[{"vhost":"/","name":"`+c.Cluster.NodeID+`"}]}`)
	})
}

func TestLoadedUsersReplaceBuiltInGuest(t *testing.T) {
	for name, c := range map[string]struct {
		file   string
		keep   bool
		status int
	}{
		"other users": {adminFile, false, 401},
		"no users":    {`{"users":[]}`, false, 200},
		"named":       {`{"users":[{"name":"guest","password":"guest","tags":"administrator"}]}`, false, 200},
		"changed":     {`{"users":[{"name":"guest","password":"other","tags":"administrator"}]}`, false, 401},
		"chosen":      {adminFile, true, 200},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.anyone.Login("guest", "guest").Expect("GET", "/api/whoami", "", c.status, "")
			}, func(config *server.Config) {
				config.Broker.DefaultUser, config.Broker.DefaultPassword = "guest", "guest"
				config.Broker.LoopbackUsers = []string{}
				config.Definitions = server.Definitions{Path: directory(t, "a.json", c.file), KeepGuest: c.keep}
			})
		})
	}
}

func TestLoadWaitsForItsFeatureLevel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		keepData, dir := nodetest.OnDisk(t.TempDir()), directory(t, "a.json", shop(t))
		w := start(t, loading(dir), keepData, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(2)) })
		if w.log.Count("not loaded until the feature level rises") != 1 {
			t.Error("the leader did not say that it waits")
		}
		w.root.Must("PUT", "/api/queues/%2F/used", `{"durable":true}`)
		for _, n := range w.Nodes {
			n.Stop()
		}
		w = start(t, loading(dir), keepData)
		w.Await("the definitions", func() bool { return w.root.Do("GET", "/api/queues/shop/mail", "").Status == 200 })
	})
}

func TestUnusableDefinitionsStopTheStart(t *testing.T) {
	for path, want := range map[string]string{
		filepath.Join(t.TempDir(), "absent.json"): "absent.json",
		directory(t): "no .json file",
		directory(t, "a.json", "{\n\"users\": [}"):                                                  "a.json: line 2, column 11: not JSON",
		directory(t, "a.json", `{"queues":[{"vhost":"v","name":"q","arguments":{"x-expires":0}}]}`): "x-expires",
	} {
		_, err := server.New(server.Config{Definitions: server.Definitions{Path: path}})
		if server.ExitCode(err) != 78 || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want exit status 78 and %s", err, want)
		}
	}
}
