package shovel_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/oauth/oauthtest"
	"github.com/warrenmq/warren/broker/server"
)

var setterDeleted = status{State: "terminated", Reason: "who set it, was deleted"}

func TestMessagesWaitOnceTheSetterHasLostAccess(t *testing.T) {
	for name, change := range map[string][3]string{
		"user":             {"DELETE", "/api/users/ann", ""},
		"tag":              {"PUT", "/api/users/ann", `{"tags":"management"}`},
		"permission":       {"PUT", "/api/permissions/%2F/ann", `{"configure":".*","write":".*","read":"other"}`},
		"topic permission": {"PUT", "/api/topic-permissions/%2F/ann", `{"exchange":"amq.topic","write":"^x","read":""}`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTenants(t)
				ch := s.channel()
				declare(t, ch, "out", nil)
				ch.Bind("out", "amq.topic", "#", nil)
				value := definition("amqp://", "amqp://", `"src-queue":"in","dest-exchange":"amq.topic"`)
				s.api.As("ann").Must("PUT", parameterPath, value)
				s.awaitStatus(status{State: "running"})

				s.api.Must(change[0], change[1], change[2])
				for _, body := range numbers(0, 20) {
					ch.Put("", "in", body)
				}
				stopped := status{State: "terminated", Reason: "set it again as a user who has access"}
				s.awaitStatus(stopped)
				leader := s.Leader()
				leader.Restart()
				s.awaitStatus(stopped)
				ch = s.channel()
				ch.ExpectDepth("in", 20)
				ch.ExpectDepth("out", 0)

				s.api.Must("PUT", parameterPath, value)
				s.Await("the messages", func() bool { return ch.Look("out").MessageCount == 20 })
			})
		})
	}
}

func TestShovelOfTheDefaultUserOutlivesItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.AwaitFeatureLevel()
		s.api.Must("PUT", parameterPath, definition("amqp://", "amqp://", inToOut))
		for _, n := range s.Nodes {
			n.Config.Broker.DefaultUser = "renamed"
			n.Restart()
			s.Leader()
		}
		s.api = s.api.As("renamed")
		s.awaitStatus(status{State: "running"})
		if body := s.api.Must("GET", statusPath, "").Body; strings.Contains(body, "warning") {
			t.Errorf("the status has a warning: %s", body)
		}
	})
}

func TestImportDoesNotStartTheShovelOfADeletedSetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTenants(t)
		shovel := `"parameters":[{"vhost":"/","component":"shovel","name":"s",` + definition("amqp:///b", "amqp://", inToOut)[1:] + `]`
		s.api.Must("DELETE", "/api/users/ann", "")
		s.api.Must("DELETE", "/api/vhosts/b", "")
		s.api.Expect("POST", "/api/definitions", `{"vhosts":[{"name":"b"}],`+shovel+`}`, 200, `stays tied to the deleted user \"ann\"`)
		s.awaitStatus(status{State: "terminated", Reason: "stopped"})
	})
}

func TestShovelOfAStoredUserWhoseTagComesFromAToken(t *testing.T) {
	issuer := oauthtest.NewTLS(t) // has a real socket, so it runs outside the bubble
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, func(c *server.Config) {
			c.OAuth = server.OAuth{Issuer: issuer.URL, Audience: oauthtest.Audience, CAFile: issuer.CAFile, StoredPermissions: true}
		})
		s.AwaitFeatureLevel()
		s.api.PutUser("ann", "")
		s.api.Permit("%2F", "ann", ".*", ".*", ".*")
		ann := s.Client("ann", s.Leader()).Login("", issuer.TokenUntil(time.Now().Add(time.Hour), "ann", "tag:policymaker"))
		ann.Must("PUT", parameterPath, definition("amqp://", "amqp://", inToOut))
		s.awaitStatus(status{State: "running"})
		if body := s.api.Must("GET", statusPath, "").Body; strings.Contains(body, "warning") {
			t.Errorf("the status has a warning: %s", body)
		}
		s.api.Must("DELETE", "/api/users/ann", "")
		s.awaitStatus(setterDeleted)
	})
}
