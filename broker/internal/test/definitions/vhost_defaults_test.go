package definitions_test

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
)

// vhostCreations create the vhost team as the user ops, and repeat a request that fails.
var vhostCreations = map[string]func(*world){
	"HTTP":   func(w *world) { w.sendTwice("PUT", "/api/vhosts/team", "{}") },
	"import": func(w *world) { w.sendTwice("POST", "/api/definitions", `{"vhosts":[{"name":"team"}]}`) },
	"native": func(w *world) {
		conn, err := client.Dial(w.t.Context(), []string{w.leader.NativeAddr()},
			client.WithDialer(w.Dialer("ops")), client.WithCredentials("ops", webtest.Password))
		if err != nil {
			w.t.Fatal(err)
		}
		defer conn.Close(w.t.Context())
		if err := conn.PutVhost(w.t.Context(), "team"); err != nil {
			w.t.Fatal(err)
		}
	},
}

func (w *world) sendTwice(method, path, body string) {
	w.anyone.As("ops").Do(method, path, body)
	w.connect()
	w.anyone.As("ops").Must(method, path, body)
}

func testVhostCreation(t *testing.T, create func(*world), configure func(*server.Config)) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.PutUser("ops", "administrator")
		w.root.Permit("%2F", "ops", "", "", "")
		create(w)
		w.connect()
		w.root.Expect("GET", "/api/vhost-limits/team", "", 200, `"max-queues":7`)
		w.root.Expect("GET", "/api/operator-policies/team/cap", "", 200, `"max-length":9`)
		w.root.Expect("GET", "/api/permissions/team/ops", "", 200, `"read":".*"`)
	}, configure, func(c *server.Config) {
		c.Definitions.VhostDefaults = `[{"vhosts": "^team", "limits": {"max-queues": 7},
			"operator_policy": {"name": "cap", "definition": {"max-length": 9}}}]`
	})
}

func TestVhostGetsItsDefaultsDespiteALeaderChange(t *testing.T) {
	for name, create := range vhostCreations {
		t.Run(name, func(t *testing.T) {
			deposed := false
			testVhostCreation(t, create, func(c *server.Config) {
				c.WrapNode = func(n broker.Node, _ *broker.Broker) broker.Node {
					return deposing{n, "max-queues", func(n broker.Node) {
						if !deposed {
							deposed = true
							_ = n.TransferLeadership(context.Background())
						}
					}}
				}
			})
			if !deposed {
				t.Error("the leader did not change")
			}
		})
	}
}

func TestVhostGetsItsDefaultsDuringAnUpgrade(t *testing.T) {
	for name, create := range vhostCreations {
		t.Run(name, func(t *testing.T) { testVhostCreation(t, create, atLevel(19)) })
	}
}
