package shovel_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

func TestSettingAShovelNeedsThePermissionsOfItsLocalEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.api.Must("PUT", "/api/vhosts/private", "")
		s.api.PutUser("ann", "policymaker")
		s.api.Permit("%2F", "ann", "^own", `^own|^amq\.(default|topic)$`, "^own|^readable$")
		s.api.Must("PUT", "/api/topic-permissions/%2F/ann", `{"exchange":"amq.topic","write":"^a","read":""}`)
		s.api.PutUser("bob", "policymaker")
		s.api.Permit("%2F", "bob", ".*", ".*", ".*")
		const own = `"src-queue":"own-in","dest-queue":"own-out"`
		for _, c := range []struct{ user, members, refusal string }{
			{"ann", own, ""},
			{"ann", own + `,"src-uri":["amqp://","amqp:///private"]`, "vhost 'private'"},
			{"ann", own + `,"dest-uri":"amqp:///missing"`, "vhost 'missing'"},
			{"ann", own + `,"src-protocol":"local","src-uri":"amqp://127.0.0.1:42600/private"`, "vhost 'private'"},
			{"ann", own + `,"src-queue":"other"`, "no read permission"},
			{"ann", own + `,"src-queue":"readable"`, "no configure permission"},
			{"ann", own + `,"src-queue":"readable","src-predeclared":true`, ""},
			{"ann", own + `,"dest-queue-args":{"x-dead-letter-exchange":"amq.fanout"}`, "no write permission"},
			{"ann", own + `,"dest-queue":"other","dest-predeclared":true,"dest-keep-route":true`, "no write permission"},
			{"ann", own + `,"dest-publish-properties":{"user_id":"root"}`, "user_id"},
			{"ann", `"src-exchange":"amq.topic","dest-queue":"own-out"`, "permission"},
			{"bob", `"src-exchange":"amq.topic","dest-queue":"own-out"`, ""},
			{"ann", `"src-queue":"own-in","dest-exchange":"amq.fanout"`, "no write permission"},
			{"ann", `"src-queue":"own-in","dest-exchange":"amq.topic"`, "topic permissions"},
			{"ann", `"src-queue":"own-in"`, "any exchange"},
			{"bob", `"src-queue":"own-in"`, ""},
			{"ann", `"src-queue":"own-in","dest-uri":"amqp://ann@"`, ""},
			{"ann", own + `,"src-uri":"amqp://root@"`, "needs that user's password"},
			{"ann", own + `,"src-uri":"amqp://guest:guest@"`, "loopback"},
			{"ann", own + `,"src-uri":"amqp://127.0.0.1:42600"`, "loopback"},
			{"ann", own + `,"dest-uri":["amqp://","amqp://:guest@127.0.0.1:42600"]`, "loopback"},
			{"ann", own + `,"src-uri":"amqp://other:secret@127.0.0.1:42600"`, ""},
			{webtest.Root, own + `,"src-uri":"amqp://127.0.0.1:42600"`, ""},
			{"ann", own + `,"src-uri":"amqps://127.0.0.1:42600?cacertfile=ca.pem"`, "only an administrator"},
			{webtest.Root, own + `,"src-uri":"amqps://127.0.0.1:42600?cacertfile=ca.pem"`, ""},
		} {
			r := s.api.As(c.user).Do("PUT", parameterPath, definition("amqp://", "amqp://", c.members))
			if (r.Status < 300) != (c.refusal == "") || !strings.Contains(r.Body, c.refusal) {
				t.Errorf("%s sets %s: %d %s, want %q", c.user, c.members, r.Status, r.Body, c.refusal)
			}
		}
	})
}

func TestPolicymakerCannotReuseAStoredPasswordForOtherMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.api.PutUser("ann", "policymaker")
		s.api.Permit("%2F", "ann", "^own", `^own|^amq\.default$`, "^own")
		const queues = `"src-queue":"in","dest-queue":"own-out",`
		s.api.Must("PUT", parameterPath,
			definition("amqp://root:"+webtest.Password+"@", "amqp://", queues+`"ack-mode":"on-confirm"`))
		for _, c := range []struct {
			user, members string
			refused       bool
		}{
			{"ann", `"src-queue":"private"`, true},
			{"ann", `"dest-queue":"own-other"`, true},
			{"ann", `"dest-uri":"amqp://other:secret@127.0.0.1:42600"`, true},
			{"ann", `"src-prefetch-count":5,"reconnect-delay":1`, false},
			{webtest.Root, `"src-queue":"private"`, false},
		} {
			r := s.api.As(c.user).Do("PUT", parameterPath, definition("amqp://root:********@", "amqp://", queues+c.members))
			if (r.Status >= 300) != c.refused || strings.Contains(r.Body, "give the password") != c.refused {
				t.Errorf("%s sets %s: %d %s", c.user, c.members, r.Status, r.Body)
			}
		}
	})
}

func TestLocalURIWithAUserRunsAsThatUser(t *testing.T) {
	onRoutes(t, []string{local}, func(t *testing.T, r *route) {
		api := r.home.api
		api.PutUser("ann", "")
		api.Permit("%2F", "ann", "", "", "")
		r.from.Fill("in", "0")
		r.fromURI = "amqp://ann:wrong@"
		r.start(`"reconnect-delay":0`)
		r.home.awaitStatus(status{State: "terminated", Reason: "login was refused"})
		for _, r.fromURI = range []string{"amqp://ann:" + webtest.Password + "@", "amqp://ann@"} {
			r.start(`"reconnect-delay":1`)
			r.home.awaitStatus(status{State: "terminated", Reason: "no read permission"})
		}
		api.Permit("%2F", "ann", "", "", "in")
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
		api.Must("DELETE", "/api/users/ann", "")
		r.home.awaitStatus(status{State: "terminated"})
	})
}

func TestPasswordsStayHidden(t *testing.T) {
	onRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		good, api := r.fromURI, r.home.api
		bad := strings.Replace(good, webtest.Password, "wrong-"+webtest.Password, 1)
		for uri, want := range map[string]status{good: {State: "running"}, bad: {State: "terminated", Reason: "403"}} {
			r.fromURI = uri
			r.start()
			r.home.awaitStatus(want)
			for _, path := range []string{"/api/shovels", "/api/shovels/%2F", "/api/shovels/vhost/%2F/s?hide_passwords=true",
				parameterPath + "?hide_passwords=true"} {
				if body := api.Expect("GET", path, "", 200, "127.0.0.1:42610").Body; strings.Contains(body, webtest.Password) {
					t.Errorf("%s shows %s", path, body)
				}
			}
		}
		if r.home.log.Count("shovel failed") != 1 || r.home.log.Count(webtest.Password) != 0 {
			t.Error("the log must report the failure once, without the password")
		}
	})
}

func TestNextURIIsTried(t *testing.T) {
	onRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		r.from.Fill("in", "0")
		r.start(`"src-uri":["amqp://127.0.0.1:42600","` + r.fromURI + `"]`)
		r.home.awaitStatus(status{State: "running", Forwarded: 1})
	})
}
