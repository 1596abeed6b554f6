package definitions_test

import (
	"bytes"
	"context"
	"fmt"
	"mime/multipart"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/admin/definitions"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

func TestImportCreatesEverythingOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var dry *definitions.Report
		w.withoutCommands(func() {
			dry = decode[*definitions.Report](t, w.root.Must("POST", "/api/definitions?dry_run=true", shop(t)).Body)
			w.root.Expect("POST", "/api/definitions?dryrun=true", shop(t), 400, "unknown query parameter")
		})
		report := w.load(shop(t))
		for section, n := range map[string]int{"global_parameters": 1, "users": 4, "vhosts": 1, "permissions": 2,
			"topic_permissions": 1, "parameters": 2, "policies": 1, "queues": 3, "exchanges": 2, "bindings": 4} {
			if got := *report.Counts[section]; got.Created != n || got != *dry.Counts[section] {
				t.Errorf("%s: %+v, in the dry run %+v; want %d created", section, got, dry.Counts[section], n)
			}
		}
		expectNotes(t, append(report.Skipped, report.Warnings...))
		for _, user := range []string{"sha", "md5", "clear"} {
			w.anyone.As(user).Expect("GET", "/api/whoami", "", 200, user)
		}
		w.anyone.Login("by certificate", "").Expect("GET", "/api/whoami", "", 401, "Login failed")
		for path, part := range map[string]string{"queues/shop/billing": `"x-queue-type":"quorum"`,
			"queues/shop/packing": `"arguments":{"x-delivery-limit":3}`, "queues/shop/mail": `"operator_policy":"cap"`,
			"vhost-limits/shop": `"max-bytes":1000000`, "user-limits/sha": `"max-channels":8`} {
			w.root.Expect("GET", "/api/"+path, "", 200, part)
		}
		if w.log.Count("audit=definitions.import", "created=21") != 1 || w.log.Count("audit=user.put") != 4 ||
			w.log.Count("audit=permission.put") != 2 || w.log.Count(webtest.Password) != 0 {
			t.Error("the audit log lacks a line or has a password")
		}
		exported := w.export()
		w.withoutCommands(func() {
			w.root.Expect("POST", "/api/definitions", shop(t), 204, "")
			w.root.Expect("PUT", "/api/all-configuration", exported, 204, "")
		})
	})
}

func TestExportRestoresAnotherCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.load(shop(t))
		w.load(`{"vhosts":[{"name":"v","default_queue_type":"quorum"}],"queues":[{"vhost":"v","name":"q","type":"classic"}],
			"parameters":[{"vhost":"/","component":"shovel","name":"s","value":{"src-queue":"from",
			"src-predeclared":true,"src-uri":"amqp://sha:secret@/","dest-uri":"amqp://","dest-exchange":"amq.topic"}}]}`)
		s := w.session()
		defer s.Close()
		if _, err := s.DeclareQueue(t.Context(), broker.Queue{Name: "private", Exclusive: true}); err != nil {
			t.Fatal(err)
		}
		if err := s.Bind(t.Context(), broker.Binding{Source: "amq.fanout", Destination: "private"}); err != nil {
			t.Fatal(err)
		}
		exported := w.export()
		if strings.Contains(exported, "private") || !strings.Contains(exported, "sha:secret@") ||
			strings.Contains(exported, `"password_hash":"$argon2`) ||
			!strings.Contains(exported, `{"x-delivery-limit":3,"x-queue-type":"quorum"},"warren_untyped":true`) ||
			!strings.Contains(exported, `{"x-queue-type":"classic"},"warren_untyped":true`) {
			t.Errorf("wrong export: %s", exported)
		}
		w.root.Expect("POST", "/api/definitions?dry_run=true", strings.Replace(exported, "secret", "********", 1),
			200, `"parameters":{"created":0,"updated":0,"unchanged":3`)

		other := start(t, func(c *server.Config) { c.Broker.DefaultPassword = "another" })
		other.root = other.anyone.Login(webtest.Root, "another")
		other.root.Expect("POST", "/api/definitions", strings.Replace(exported, "secret", "********", 1), 400, "password")
		other.root.Expect("POST", "/api/definitions", exported, 204, "")
		other.root = other.anyone.As(webtest.Root)
		other.anyone.As("clear").Expect("GET", "/api/whoami", "", 200, "clear")
		if again := other.export(); again != exported {
			t.Errorf("the copy exports\n%s\nwant\n%s", again, exported)
		}
	})
}

func TestExportReproducesTheDelayHeader(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const setting = `"delay_header":"any-exchange"`
		w.load(`{"vhosts":[{"name":"v",` + setting + `}]}`)
		exported := w.export()
		w.root.Must("PUT", "/api/vhosts/v", `{"delay_header":"delayed-exchanges"}`)
		w.load(exported)
		w.root.Expect("GET", "/api/vhosts/v", "", 200, setting)

		// Releases up to 0.6 leave out any-exchange, which is not the default with this parameter.
		other := start(t, func(*server.Config) {})
		other.load(`{"product_name":"Warren","vhosts":[{"name":"old"}],
			"global_parameters":[{"name":"warren_rabbitmq_defaults","value":true}]}`)
		other.root.Expect("GET", "/api/vhosts/old", "", 200, setting)
	})
}

func TestInvalidFileChangesNothingAndListsAllProblems(t *testing.T) {
	const file = `{"users": [{"name": "fine", "password": "s3cret"},
  {"name": "both", "password": "s3cret", "password_hash": "s3cret"},
  {"name": "short", "password_hash": "s3cret"}, 7],
"vhosts": [{"name": "small", "limits": {"max-queues": 1}}],
"permissions": [{"user": "fine", "vhost": "gone", "configure": "", "write": "", "read": ""},
  {"user": "nobody", "vhost": "/", "configure": "", "write": "", "read": ""},
  {"user": "both", "vhost": "/", "configure": "", "write": "", "read": ""},
  {"user": "fine", "vhost": "/", "configure": "(", "write": "", "read": ""}],
"queues": [{"name": "a", "vhost": "small"}, {"name": "b", "vhost": "small"},
  {"name": "é", "vhost": "/", "durable": 2}, {"name": "d"},
  {"name": "e", "vhost": "/", "arguments": {"x-message-ttl": -1}}],
"policies": [{"vhost": "/", "name": "p", "pattern": "", "definition": {"mesage-ttl": 1}}],
"exchanges": {"name": "x"}}`
	inWorld(t, func(t *testing.T, w *world) {
		w.withoutCommands(func() {
			r := w.root.Expect("POST", "/api/definitions", file, 400, "nothing was imported")
			expectNotes(t, decode[definitions.Invalid](t, r.Body).Problems,
				`line 2, column 3: users[1] "both": give either`, "decodes to 4 bytes", "users[3]: a user must be an object",
				`line 5, column 43: permissions[0] "fine" in vhost "gone": vhost "gone" does not exist`,
				`user "nobody" does not exist`, "invalid configure pattern", "queue limit in vhost 'small'",
				"line 10, column 42: queues[2]", `"vhost" is missing`, "x-message-ttl", "mesage-ttl",
				"exchanges: a section must be a list")
			if strings.Contains(r.Body, "s3cret") || w.log.Count("s3cret") > 0 {
				t.Error("a password is quoted")
			}
		})
	})
}

func TestWhatCannotBeServedIsNamed(t *testing.T) {
	const file = `{"queues": [{"name": "log", "vhost": "/", "type": "rabbit_mqtt_qos0_queue"},
  {"name": "old", "vhost": "/", "durable": true}, {"name": "amq.gen-1", "vhost": "/"},
  {"name": "new", "vhost": "/", "auto-delete": true}],
"exchanges": [{"name": "dice", "vhost": "/", "type": "x-dice"}],
"bindings": [{"source": "amq.topic", "vhost": "/", "destination": "log", "destination_type": "queue"},
  {"source": "dice", "vhost": "/", "destination": "new", "destination_type": "queue"},
  {"source": "amq.topic", "vhost": "/", "destination": "absent", "destination_type": "queue"},
  {"source": "amq.topic", "vhost": "/", "destination": "old", "destination_type": "queue"}],
"parameters": [{"vhost": "/", "component": "schema_sync", "name": "up", "value": {"uri": "amqp://u:s3cret@a"}},
  {"vhost": "/", "component": "shovel", "name": "tail",
   "value": {"src-uri": "amqp://", "src-queue": "log", "dest-uri": "amqp://", "dest-queue": "new"}},
  {"vhost": "/", "component": "shovel", "name": "one", "value": {"src-protocol": "amqp10",
   "src-uri": "amqp://", "src-address": "a", "dest-uri": "amqp://", "dest-queue": "new"}}],
"policies": [{"vhost": "/", "name": "p", "pattern": "", "definition": {"max-length": 1}},
  {"vhost": "/", "name": "p", "pattern": "", "definition": {"federation-upstream-set": "all"}}],
"plugins": [1], "empty": []}`
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/queues/%2F/old", `{"durable":false}`)
		r := w.root.Expect("POST", "/api/definitions", file, 200, `"bindings":{"created":1,"updated":0,"unchanged":0,"skipped":3}`)
		report := decode[definitions.Report](t, r.Body)
		expectNotes(t, report.Skipped, "no queue type", "kept as it is: inequivalent arg 'durable'", "server-named",
			`no exchange type "x-dice"`, `queue "log" was skipped`, `exchange "dice" was skipped`, "no queue 'absent'",
			`"schema_sync" not found`, `uses queue "log"`, "amqp10", "a later entry")
		expectNotes(t, report.Warnings, `"auto-delete"`, "federation-upstream-set has no effect", "plugins")
		w.root.Expect("GET", "/api/queues/%2F/old", "", 200, `"durable":false`)
		w.withoutCommands(func() { w.load(file) })
	})
}

func TestImportOfOneVhost(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.load(shop(t))
		exported := w.root.Must("GET", "/api/definitions/shop", "").Body
		if strings.Contains(exported, `"vhost":`) || strings.Contains(exported, "password") {
			t.Errorf("wrong export: %s", exported)
		}
		w.root.Expect("POST", "/api/definitions/copy", exported, 400, "vhost_not_found")
		w.root.Expect("POST", "/api/definitions//", exported, 400, "vhost_not_found")
		w.root.Must("PUT", "/api/vhosts/copy", "")
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		_ = form.WriteField("redirect", "elsewhere")
		_ = form.WriteField("file", exported)
		_ = form.Close()
		browser := w.root.With("Content-Type", form.FormDataContentType())
		browser.Expect("POST", "/api/definitions/copy", body.String()[:body.Len()-20], 400, "complete multipart form")
		browser.Expect("POST", "/api/definitions/copy", body.String(), 204, "")
		w.root.Expect("GET", "/api/definitions/copy", "", 200, exported)

		w.root.Expect("POST", "/api/definitions/copy", `{"users":[{"name":"u"}]}`, 200, "does not take users")
		w.root.Must("DELETE", "/api/queues/copy/mail", "")
		w.root.Expect("POST", "/api/definitions/copy", `{"queues":[{"name":"c","vhost":"shop","type":"classic"}]}`, 204, "")
		w.root.Expect("GET", "/api/queues/copy/c", "", 200, `"x-queue-type":"classic"`)
	})
}

func TestImportThatDemotesItsUserCompletes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.PutUser("admin", "administrator")
		w.anyone.As("admin").Expect("POST", "/api/definitions", `{"vhosts":[{"name":"v"}],
			"users":[{"name":"admin","password":"new","tags":"management"}],
			"policies":[{"vhost":"v","name":"p","pattern":"","definition":{"max-length":1}}],
			"queues":[{"vhost":"v","name":"q"}]}`, 204, "")
		demoted := w.anyone.Login("admin", "new")
		demoted.Expect("GET", "/api/queues/v/q", "", 200, `"policy":"p"`) // the creator of a vhost has access
		demoted.Expect("GET", "/api/definitions", "", 401, "Not administrator")
	})
}

func TestDefaultUserIsStoredOnlyIfItChanges(t *testing.T) {
	file := func(read string) string {
		return fmt.Sprintf(`{"users":[{"name":"root","password_hash":%q,"tags":"administrator"}],
			"vhosts":[{"name":"v"}],
			"permissions":[{"user":"root","vhost":"v","configure":".*","write":".*","read":%q}]}`, webtest.Hash, read)
	}
	inWorld(t, func(t *testing.T, w *world) {
		w.load(file(".*"))
		if _, stored := w.leader.Machine().User(webtest.Root); stored {
			t.Error("the unchanged default user was stored")
		}
		w.load(file("^a"))
		w.root.Expect("GET", "/api/permissions/v/root", "", 200, `"read":"^a"`)
		exported := w.export()
		if strings.Contains(exported, "argon2") {
			t.Errorf("RabbitMQ could not use the default user's hash: %s", exported)
		}
		w.withoutCommands(func() { w.load(file("^a")); w.load(exported) })
	})
}

func TestOnlyNewSettingsNeedTheirFeatureLevel(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Expect("POST", "/api/definitions", `{"vhosts":[{"name":"v","description":"d"}]}`, 400, "needs feature level 3")
		w.root.Expect("POST", "/api/definitions", `{"vhosts":[{"name":"v"}],"queues":[{"vhost":"v","name":"q"}]}`, 204, "")
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(2)) })
}

// deposing is a node that gives up its leadership when it is to propose a marked entry.
type deposing struct {
	broker.Node
	mark   string
	depose func(broker.Node)
}

func (d deposing) Propose(entry []byte, done func(error)) {
	if bytes.Contains(entry, []byte(d.mark)) {
		d.depose(d.Node)
	}
	d.Node.Propose(entry, done)
}

func TestLeaderChangeInterruptsImportRetryably(t *testing.T) {
	deposed := false
	inWorld(t, func(t *testing.T, w *world) {
		file := string(largeFile(1500, 1))
		w.root.Expect("POST", "/api/definitions", file, 503, "repeat it to complete it")
		w.connect()
		if n := *w.load(file).Counts["queues"]; n.Created == 0 || n.Unchanged == 0 || n.Created+n.Unchanged != 1500 {
			t.Errorf("the second import reports %+v", n)
		}
	}, func(c *server.Config) {
		c.WrapNode = func(n broker.Node, _ *broker.Broker) broker.Node {
			return deposing{n, "queue-1000", func(n broker.Node) {
				if !deposed {
					deposed = true
					_ = n.TransferLeadership(context.Background())
				}
			}}
		}
	})
}

func TestImportKeepsThePasswordOfItsUserIfItGivesNone(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.PutUser("other", "administrator")
		report := w.load(`{"users":[{"name":"root"},{"name":"other"}]}`)
		expectNotes(t, report.Warnings, "keeps the current one", "password is removed")
		w.root.Expect("GET", "/api/whoami", "", 200, "administrator")
		w.anyone.As("other").Expect("GET", "/api/whoami", "", 401, "Login failed")
	})
}

func TestUntypedQueueIsRestoredUnderQuorumDefault(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.load(`{"queues":[{"vhost":"/","name":"q","arguments":{"x-delivery-limit":3}},{"vhost":"/","name":"plain"}]}`)
		w.root.Must("PUT", "/api/vhosts/%2F", `{"default_queue_type":"quorum"}`)
		exported := w.export()
		w.withoutCommands(func() { w.root.Expect("POST", "/api/definitions", exported, 204, "") })
		w.root.Must("DELETE", "/api/queues/%2F/q", "")
		w.root.Expect("POST", "/api/definitions", exported, 204, "")
		w.root.Expect("GET", "/api/queues/%2F/q", "", 200, `"x-delivery-limit":3`)
	})
}
