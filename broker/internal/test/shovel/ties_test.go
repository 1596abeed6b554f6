package shovel_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

const (
	inToOut    = `"src-queue":"in","dest-queue":"out"`
	statusPath = "/api/shovels/vhost/%2F/s"
)

// newTenants returns a site on which the policymaker ann has set the shovel "s" from vhost b to "/".
func newTenants(t *testing.T, configure ...func(*server.Config)) *site {
	s := newSite(t, configure...)
	s.AwaitFeatureLevel()
	s.api.Must("PUT", "/api/vhosts/b", "")
	s.api.PutUser("ann", "policymaker")
	s.api.Permit("%2F", "ann", ".*", ".*", ".*")
	s.api.Permit("b", "ann", ".*", ".*", ".*")
	s.api.As("ann").Must("PUT", parameterPath, definition("amqp:///b", "amqp://", inToOut))
	s.awaitStatus(status{State: "running"})
	return s
}

func (s *site) awaitBody(path, part string) {
	s.t.Helper()
	s.Await(path+" with "+part, func() bool {
		advance(200 * time.Millisecond)
		return strings.Contains(s.api.Do("GET", path, "").Body, part)
	})
}

// expectWarning checks a response's warnings. There must be none if part is "".
func expectWarning(t *testing.T, r webtest.Response, part string) {
	t.Helper()
	if got := strings.Join(r.Header["Warning"], "\n"); !strings.Contains(got, part) || part == "" && got != "" {
		t.Errorf("got the warnings %s, want %s", got, part)
	}
}

func TestShovelDoesNotEnterALaterVhostOfTheSameName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTenants(t)
		stopped := status{State: "terminated", Reason: `vhost "b" was deleted`}
		exported := s.api.Must("GET", "/api/definitions", "").Body
		s.api.Must("DELETE", "/api/vhosts/b", "")
		s.awaitStatus(stopped)
		s.api.Expect("POST", "/api/definitions", exported, 200, "which this import creates")
		s.awaitStatus(status{State: "running"})
		s.api.Expect("GET", statusPath, "", 200, `"set_by":"root"`)

		s.api.Must("DELETE", "/api/vhosts/b", "")
		s.api.Must("PUT", "/api/vhosts/b", "")
		s.api.Must("POST", "/api/definitions", exported)
		s.api.Must("DELETE", "/api/permissions/b/ann", "")
		s.api.Must("DELETE", "/api/queues/b/in", "")
		s.awaitStatus(stopped)
		s.crash(s.Leader())
		s.awaitStatus(stopped)
		s.awaitBody("/v1/problems", `shovel \"s\" in vhost \"/\" is stopped`)
		s.api.Expect("GET", "/api/queues/b/in", "", 404, "")
		s.api.Expect("GET", "/api/shovels/b", "", 200, "[]")

		again := definition("amqp:///b", "amqp://", inToOut)
		s.api.As("ann").Expect("PUT", parameterPath, again, 401, "vhost 'b'")
		s.api.Must("PUT", parameterPath, again)
		s.awaitStatus(status{State: "running"})

		s.api.Must("PUT", parameterPath, definition("", "amqp://", inToOut+`,"src-uri":["amqp:///b","amqp://"]`))
		s.api.Must("DELETE", "/api/vhosts/b", "")
		s.api.Must("PUT", "/api/vhosts/b", "")
		s.awaitBody(statusPath, `"src_uri":"amqp://"`)
		exported = s.api.Expect("GET", "/api/definitions", "", 200, `"component":"shovel"`).Body
		s.api.Expect("POST", "/api/definitions", exported, 200, "no longer uses")
		s.api.Expect("GET", "/api/queues/b/in", "", 404, "")
	})
}

func TestStoppedShovelIsNotExported(t *testing.T) {
	for _, c := range []struct {
		deleted, from string
		stop, omitted bool
	}{
		{"vhosts/b", "amqp:///b", false, true},
		{"users/ann", "amqp://ann@/b", false, true},
		{"users/ann", "amqp:///b", true, true},
		{"permissions/b/ann", "amqp:///b", true, true},
		{"users/ann", "amqp:///b", false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newTenants(t, func(config *server.Config) { config.Broker.KeepRevokedShovels = !c.stop })
			s.api.As("ann").Must("PUT", parameterPath, definition(c.from, "amqp://", inToOut))
			s.api.Must("DELETE", "/api/"+c.deleted, "")
			s.api.Must("PUT", "/api/vhosts/b", "")
			var exported string
			for _, path := range []string{"/api/definitions/%2F", "/api/definitions"} {
				exported = s.api.Must("GET", path, "").Body
				if strings.Contains(exported, `"component":"shovel"`) == c.omitted {
					t.Fatalf("%+v: %s is %s", c, path, exported)
				}
			}
			if c.omitted {
				s.api.Must("DELETE", "/api/vhosts/b", "")
				s.api.Expect("POST", "/api/definitions", exported, 200, "omits it: the shovel is stopped")
				s.awaitStatus(status{State: "terminated", Reason: "stopped"})
			}
		})
	}
}

func TestRestartOfAStoppedShovelFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTenants(t)
		s.api.PutUser("bob", "policymaker")
		s.api.Permit("%2F", "bob", "", "", "")
		s.api.Must("DELETE", "/api/permissions/b/ann", "")
		const restart = statusPath + "/restart"
		s.api.Expect("DELETE", restart, "", 400, `\"ann\", who set it`)
		if body := s.api.As("bob").Expect("DELETE", restart, "", 400, "who set it").Body; strings.Contains(body, `"ann`) {
			t.Errorf("another policymaker sees %s", body)
		}
		s.api.Permit("b", "ann", ".*", ".*", ".*")
		s.api.Must("DELETE", restart, "")
		s.api.Must("DELETE", "/api/vhosts/b", "")
		s.api.Expect("DELETE", restart, "", 400, `vhost \"b\" was deleted`)
	})
}

func TestDeletingAVhostNamesTheShovelsThatUsedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTenants(t)
		s.api.Must("PUT", "/api/vhosts/c", "")
		s.api.Must("PUT", "/api/vhosts/unused", "")
		s.api.Must("PUT", parameterPath, definition("amqp:///b", "amqp:///c", inToOut))
		expectWarning(t, s.api.Must("DELETE", "/api/vhosts/b", ""), `shovel \"s\" in vhost \"/\" is stopped`)
		expectWarning(t, s.api.Must("DELETE", "/api/vhosts/unused", ""), "")
		expectWarning(t, s.api.Must("DELETE", "/api/vhosts/c", ""), `vhost \"c\" was deleted`)
		s.Await("two audit lines", func() bool { return s.log.Count("audit=shovel.revoke", "name=s") == 2 })
	})
}

func TestShovelFollowsTheAccessOfItsSetter(t *testing.T) {
	for _, stop := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newTenants(t, func(c *server.Config) { c.Broker.KeepRevokedShovels = !stop })
			want, named := status{State: "running"}, `shovel \"s\" in vhost \"/\" keeps running`
			if stop {
				want, named = status{State: "terminated", Reason: `user "ann"`}, `shovel \"s\" in vhost \"/\" is stopped`
			}
			const all = `{"configure":".*","write":".*","read":".*"}`
			changes := [][3]string{
				{"DELETE", "/api/permissions/b/ann", ""},
				{"DELETE", "/api/permissions/%2F/ann", ""},
				{"PUT", "/api/permissions/b/ann", `{"configure":".*","write":".*","read":"other"}`},
				{"PUT", "/api/users/ann", `{"tags":"management"}`},
				{"POST", "/api/definitions", `{"permissions":[{"vhost":"b","user":"ann","configure":"","write":"","read":""}]}`},
				{"DELETE", "/api/users/ann", ""},
			}
			for i, c := range changes {
				if r := s.api.Must(c[0], c[1], c[2]); !strings.Contains(r.Body, named) {
					expectWarning(t, r, named)
				}
				s.awaitStatus(want)
				s.awaitBody("/v1/problems", named)
				if got := s.log.Count("audit=shovel.revoke", "name=s"); got != i+1 {
					t.Errorf("%v: %d audit lines, want %d", c, got, i+1)
				}
				s.api.Must("PUT", "/api/users/ann", `{"tags":"policymaker"}`)
				s.api.Must("PUT", "/api/permissions/%2F/ann", all)
				if r := s.api.Must("PUT", "/api/permissions/b/ann", all); i < len(changes)-1 {
					expectWarning(t, r, "")
					s.awaitStatus(status{State: "running"})
				}
			}
			s.api.Expect("GET", statusPath, "", 200, "who set it, was deleted")
			s.awaitStatus(want)
			s.api.PutUser("bob", "policymaker")
			s.api.Permit("%2F", "bob", "", "", "")
			if body := s.api.As("bob").Expect("GET", statusPath, "", 200, "who set it").Body; strings.Contains(body, `"ann`) {
				t.Errorf("another policymaker sees %s", body)
			}
		})
	}
}

func TestShovelIsVisibleInTheVhostsThatItTouches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTenants(t)
		s.api.PutUser("bob", "policymaker")
		s.api.Permit("b", "bob", ".*", ".*", ".*")
		bob := s.api.As("bob")
		for _, from := range []string{"amqp:///b", "amqp://ann:" + webtest.Password + "@/b"} {
			s.api.As("ann").Must("PUT", parameterPath, definition(from, "amqp://", inToOut))
			s.awaitStatus(status{State: "running"})
			for path, part := range map[string]string{"shovels": `"read_only":true`, "shovels/b": `"name":"s"`,
				"queues/b/in": `"user":"(shovel)"`, "consumers/b": "Shovel s"} {
				body := bob.Expect("GET", "/api/"+path, "", 200, part).Body
				if strings.Contains(body, `"ann"`) || strings.Contains(body, webtest.Password) {
					t.Errorf("%s shows %s", path, body)
				}
			}
		}
		bob.Expect("GET", statusPath, "", 404, "")
		bob.Expect("DELETE", statusPath, "", 401, "")
		bob.Expect("DELETE", "/api/shovels/vhost/b/s", "", 404, "")
		s.api.Must("PUT", parameterPath, definition("amqp://bob:wrong@/b", "amqp://", inToOut))
		bob.Expect("GET", "/api/shovels", "", 200, "[]")
	})
}

func TestShovelDoesNotRunAsALaterUserOfTheSameName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTenants(t)
		asAnn := definition("amqp://ann@/b", "amqp://", inToOut)
		expectWarning(t, s.api.Must("PUT", parameterPath, asAnn), "")
		expectWarning(t, s.api.Must("DELETE", "/api/users/ann", ""), "can no longer log in")
		s.api.PutUser("ann", "")
		s.api.Permit("b", "ann", ".*", ".*", ".*")
		s.awaitStatus(status{State: "terminated", Reason: `stopped: user "ann" was deleted`})
		s.api.Must("PUT", parameterPath, asAnn)
		s.awaitStatus(status{State: "running"})
	})
}

func TestShovelIntoItsOwnSourceGetsAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		for members, want := range map[string]string{`"dest-queue":"in"`: "same queue", `"dest-queue":"out"`: "",
			`"dest-exchange":"","dest-exchange-key":"in"`: "same queue", `"dest-queue":"in","dest-uri":"amqp:///b"`: ""} {
			expectWarning(t, s.api.Must("PUT", parameterPath, definition("amqp://", "amqp:///%2F", `"src-queue":"in",`+members)), want)
		}
	})
}

// The state machine has its own parser of URIs, which must find every local end that a shovel uses.
func FuzzTiesMatchTheDefinition(f *testing.F) {
	for _, uri := range []string{"amqp://", " AMQP:///b\n", "amqp://u@/a%2Fb?heartbeat=1", "amqp://u%40x@y@//b#",
		"amqp://u:p@/b", "amqp://u@h:1/b+c", "amqp://:1/b", "amqp://@/é", "amqp://u%3A@?", "%"} {
		f.Add(uri, "")
		f.Add(uri, "LOCAL")
	}
	f.Fuzz(func(t *testing.T, uri, protocol string) {
		value, _ := json.Marshal(map[string]string{"src-uri": uri, "src-protocol": protocol, "src-queue": "q", "dest-uri": "amqp://h"})
		state, _ := fsm.New(fsm.Options{}).Draft()
		for level := range fsm.MaxFeatureLevel() {
			state.Try(fsm.RaiseFeatureLevel{Level: level + 1})
		}
		state.Try(fsm.PutVhost{Name: "home"})
		home, _ := state.Vhost("home")
		state.Try(fsm.PutShovel{Vhost: home.Number, Name: "s", Value: string(value)})
		parsed, err := spec.Parse(string(value))
		if err != nil {
			return
		}
		u := parsed.Source.URIs[0]
		state.Try(fsm.PutVhost{Name: u.Vhost})
		state.Try(fsm.PutUser{Name: u.User})
		_, vhost := state.Try(fsm.DeleteVhost{Name: u.Vhost})
		_, user := state.Try(fsm.DeleteUser{Name: u.User})
		if s, ok := state.Shovel(home.Number, "s"); ok && (slices.Contains(s.DeletedVhosts, u.Vhost) != (vhost && u.Local) ||
			slices.Contains(s.DeletedUsers, u.User) != (user && u.Local && !u.HasPassword)) {
			t.Errorf("%#v has the ties %+v", u, s)
		}
	})
}

// importShovels sets n shovels with the same members in a vhost.
func (s *site) importShovels(vhost string, n int, members string) {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf(`{"vhost":%q,"component":"shovel","name":"%d","value":{%s}}`, vhost, i, members)
	}
	s.api.Must("POST", "/api/definitions", fmt.Sprintf(`{"vhosts":[{"name":%q}],"parameters":[%s]}`, vhost, strings.Join(list, ",")))
}
