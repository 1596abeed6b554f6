package directory

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/eclipse/paho.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
)

// site is three nodes and a fake directory. Clients connect to a follower.
type site struct {
	*webtest.Cluster
	*fake
	t         *testing.T
	follower  *nodetest.Node
	web, root webtest.Client
	log       nodetest.Log
}

func withSite(t *testing.T, test func(*testing.T, *site), edits ...func(*server.Config)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, fake: newFake()}
		s.Cluster = webtest.Start(t, s.log.Capture, nodetest.WithMQTT, func(c *server.Config) {
			c.AMQPAddr = c.Cluster.NodeID + ":5672"
			c.Broker.Tokens = auth.Providers{LDAP: s.client(t, fakeConfig("ldap://good"))}
			for _, edit := range edits {
				edit(c)
			}
		})
		s.AwaitFeatureLevel()
		s.follower = s.Followers()[0]
		s.web = s.Client("client", s.follower)
		s.root = s.web.As(webtest.Root)
		test(t, s)
		if s.log.Count(password) > 0 {
			t.Error("the log contains a password")
		}
	})
}

func (s *site) dialAMQP(user, password string) (*amqp.Connection, error) {
	return amqp.Open(s.Dial(s.follower.AMQPAddr()), amqp.Config{Vhost: "/", Heartbeat: 10 * time.Second,
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}}})
}

func (s *site) whoami(user, password string, status int, part string) {
	s.t.Helper()
	s.web.Login(user, password).Expect("GET", "/api/whoami", "", status, part)
}

// authenticate returns why the leader refuses a login.
func (s *site) authenticate(user, password string) *auth.LoginError {
	_, err := s.Leader().Broker().Authenticate(s.t.Context(), auth.Login{User: user, Secret: password, Peer: "other:1"})
	return err
}

// Each of these logs in, and describes the answer.

func (s *site) tryNative(user, password string) string {
	ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
	defer cancel()
	conn, err := client.Dial(ctx, []string{s.follower.NativeAddr()}, client.WithDialer(s.Dialer("client")), client.WithCredentials(user, password))
	if err == nil {
		_ = conn.Close(ctx)
	}
	return fmt.Sprint(err)
}

func (s *site) try091(user, password string) string {
	c := amqptest.On(s.t, s.Dial(s.follower.AMQPAddr()))
	c.Start()
	c.SendStartOk(amqptest.Options{Response: "\x00" + user + "\x00" + password})
	return amqptest.Describe(c.Next(0).Method)
}

// tryAMQPGo uses a client that does not announce authentication_failure_close.
func (s *site) tryAMQPGo(user, password string) string {
	conn, err := s.dialAMQP(user, password)
	if err == nil {
		err = conn.Close()
	}
	return fmt.Sprint(err)
}

func (s *site) try10(user, password string) string {
	conn, err := amqp10.NewConn(s.t.Context(), s.Dial(s.follower.AMQPAddr()), &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, password)})
	if err == nil {
		err = conn.Close()
	}
	return fmt.Sprint(err)
}

func (s *site) tryMQTT(user, password string) string {
	socket := s.Dial(s.follower.Config.MQTT.Addr)
	_, err := (&packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, CleanStart: true,
		UsernameFlag: true, Username: user, PasswordFlag: true, Password: []byte(password)}).WriteTo(socket)
	must(s.t, err)
	answer, err := packets.ReadPacket(socket)
	if errors.Is(err, io.EOF) {
		return "closed"
	}
	must(s.t, err)
	return fmt.Sprintf("%#x", answer.Content.(*packets.Connack).ReasonCode)
}

func (s *site) tryHTTP(method, path string) func(user, password string) string {
	return func(user, password string) string {
		return fmt.Sprint(s.web.Login(user, password).Do(method, path, "").Status)
	}
}

func TestEveryProtocolReportsEachOutcome(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.locked(func() { s.hangs = "uid=slow" })
		for name, p := range map[string]struct {
			try                            func(user, password string) string
			accepted, refused, unavailable string
		}{
			"native":  {s.tryNative, "<nil>", "ACCESS_REFUSED", "LDAP directory is unavailable"},
			"0-9-1":   {s.try091, "connection.tune", "ACCESS_REFUSED", "CONNECTION_FORCED - the LDAP directory is unavailable"},
			"go":      {s.tryAMQPGo, "<nil>", "(403)", "the LDAP directory is unavailable"},
			"1.0":     {s.try10, "<nil>", "code 0x1", "amqp:connection:forced, Description: the LDAP directory is unavailable"},
			"mqtt":    {s.tryMQTT, "0x0", "0x86", "closed"},
			"api":     {s.tryHTTP("GET", "/api/queues"), "200", "401", "503"},
			"console": {s.tryHTTP("POST", "/v1/session"), "200", "401", "503"},
		} {
			expect := func(user, password, want string) {
				if got := p.try(user, password); !strings.Contains(got, want) {
					t.Errorf("%s as %s with %q: got %q, want %s", name, user, password, got, want)
				}
			}
			expect("slow", password, p.unavailable)
			expect(name, password, p.accepted)
			s.locked(func() { s.binds = 0 })
			expect(name, "wrong", p.refused)
			expect(name, "wrong", p.refused)
			expect(name, "", p.refused)
			s.expectBinds(t, 1)
		}
	})
}

func TestRightsOfOpenConnectionsAndSessions(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		conn, err := s.dialAMQP("Alice", password)
		must(t, err)
		ch, err := conn.Channel()
		must(t, err)
		r := s.web.Login("alice", password).Must("POST", "/v1/session", "")
		cookie, _, _ := strings.Cut(r.Header.Get("Set-Cookie"), ";")
		console := s.web.With("Cookie", cookie).With("Warren-Session", strings.Split(r.Body, `"`)[3])

		s.Leader().Kill()
		s.Leader()
		console.Must("GET", "/api/users", "")
		s.locked(func() { s.groups = []string{"cn=staff"} })
		console.Must("GET", "/api/users", "")
		time.Sleep(time.Minute)
		console.Expect("GET", "/api/users", "", 401, "")

		must(t, conn.UpdateSecret("new password", ""))
		must(t, ch.Publish("amq.topic", "any.key", false, false, amqp.Publishing{UserId: "alice"}))
		_, err = ch.QueueDeclare("q", true, false, false, false, nil)
		must(t, err)
		s.root.PutUser("aLICE", "")
		s.Await("the stored user to end the connection", conn.IsClosed)

		conn, err = s.dialAMQP("b*", password)
		must(t, err)
		for queue, allowed := range map[string]bool{"b*.q": true, "bob.q": false} {
			ch, err := conn.Channel()
			must(t, err)
			if _, err = ch.QueueDeclare(queue, true, false, false, false, nil); (err == nil) != allowed {
				t.Errorf("declare %s: %v", queue, err)
			}
		}
		s.root.Must("DELETE", "/api/connections/username/b*", "")
		s.Await("the administrator to end the connection", conn.IsClosed)
	})
}

// expectUserIDs checks with which values of user_id a connection may publish.
func expectUserIDs(t *testing.T, conn *amqp.Connection, allowed map[string]bool) {
	t.Helper()
	for id, want := range allowed {
		ch, err := conn.Channel()
		must(t, err)
		must(t, ch.Confirm(false))
		confirm, err := ch.PublishWithDeferredConfirm("amq.topic", "key", false, false, amqp.Publishing{UserId: id})
		must(t, err)
		if confirm.Wait() != want {
			t.Errorf("user_id %q: confirmed is %v", id, !want)
		}
	}
}

func TestUserIDMayBeTheLoginName(t *testing.T) {
	for _, stored := range []bool{false, true} {
		withSite(t, func(t *testing.T, s *site) {
			if stored {
				s.root.Must("PUT", "/api/users/bob", `{"password_hash":"","tags":"ldap"}`)
				s.root.Must("PUT", "/api/permissions/%2F/bob", `{"configure":"","write":".*","read":""}`)
			}
			conn, err := s.dialAMQP("Bób", password)
			must(t, err)
			allowed := map[string]bool{"Bób": true, "bob": true, "BOB": false, "alice": false}
			expectUserIDs(t, conn, allowed)
			s.Leader().Kill()
			s.Leader()
			expectUserIDs(t, conn, allowed)
		})
	}
}

func TestOlderReleasesGetNoAlias(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		conn, err := s.dialAMQP("Bob", password)
		must(t, err)
		expectUserIDs(t, conn, map[string]bool{"Bob": false, "bob": true})
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(14)) })
}

func TestStoredUsersAreNotTakenOver(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.root.PutUser("bob", "management,ldap")
		s.root.Must("PUT", "/api/users/robot", `{"password_hash":"","tags":"management"}`)
		s.root.Must("PUT", "/api/users/carol", `{"password_hash":"","tags":"management,ldap"}`)
		s.AwaitConvergence()
		for _, name := range []string{"bob", "BOB", " bob ", "ｂob", "root", "Root", "robot"} {
			s.whoami(name, password, 401, "")
		}
		s.whoami("bob", webtest.Password, 200, "")
		s.expectBinds(t, 0)
		for _, name := range []string{"bób", "róót", "róbot", "guest", "GUEST"} {
			s.whoami(name, password, 401, "")
		}
		s.whoami("CARÓL", password, 200, `"carol"`)
		s.whoami("carol", "wrong", 401, "")
		if r := s.web.Login("carol", password).Do("GET", "/api/users", ""); r.Status == 200 {
			t.Error("a stored user has the rights of its groups")
		}
		s.locked(func() { s.groups = nil })
		s.whoami("dave", password, 401, "")
		if s.log.Count("none of --ldap-grants applies") != 1 || s.log.Count("give it the tag ldap") != 1 {
			t.Errorf("the log lacks a reason:\n%s", &s.log)
		}
	})
}

func TestStoredUsersCountInAnyCase(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		const locked, delegating = `{"password_hash":"","tags":""}`, `{"password_hash":"","tags":"management,ldap"}`
		after := func(method, user, body string, status int, part string) {
			t.Helper()
			s.root.Must(method, "/api/users/"+user, body)
			s.AwaitConvergence()
			for _, name := range []string{"bob", "Bob", "BOB", "bób"} {
				s.whoami(name, password, status, part)
			}
		}
		after("PUT", "Bob", locked, 401, "")
		after("PUT", "Bob", delegating, 200, `"Bob"`)
		after("PUT", "bob", delegating, 401, "")
		after("DELETE", "Bob", "", 200, "ldap")
		after("DELETE", "bob", "", 200, "administrator")
		s.root.Must("PUT", "/api/users/bób", delegating)
		s.AwaitConvergence()
		s.whoami("bób", password, 401, "") // rather than with the rights of bob's groups
	})
}

func TestRestoredUsersCountInAnyCase(t *testing.T) {
	var backup bytes.Buffer
	withSite(t, func(t *testing.T, s *site) {
		s.root.PutUser("Bob", "")
		_, err := s.Leader().Machine().Export(&backup)
		must(t, err)
	})
	withSite(t, func(t *testing.T, s *site) {
		s.whoami("bob", password, 200, "")
		_, err := s.Leader().Broker().Restore(t.Context(), auth.Embedded(""), broker.Client{}, &backup)
		must(t, err)
		s.AwaitConvergence()
		s.whoami("bob", password, 401, "")
	})
}

func TestSpellingsShareLimitsAndTheThrottle(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		spellings := []string{"bob", "Bob", " bob ", "ｂob"}
		s.root.Must("PUT", "/api/user-limits/bob/max-connections", `{"value":1}`)
		for i, name := range append(spellings, "bób") {
			if _, err := s.dialAMQP(name, password); (err == nil) != (i == 0) || s.authenticate(name, password) != nil {
				t.Errorf("connect as %q: %v", name, err)
			}
		}
		start := time.Now()
		for i := range 30 {
			s.authenticate(spellings[i%len(spellings)], fmt.Sprint(i))
		}
		if time.Since(start) < 9*time.Second {
			t.Errorf("30 guesses took only %v", time.Since(start))
		}
	})
}

func TestOutageCountsOnlyGuessesAtTheCache(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.authenticate("cached", password)
		s.locked(func() { s.hangs = "uid=" })
		var logins sync.WaitGroup
		defer logins.Wait()
		for i := range 200 {
			logins.Go(func() {
				if err := s.authenticate(fmt.Sprint("user", i), password); err == nil || err.Outcome != auth.Unavailable {
					t.Errorf("got %v, want unavailable", err)
				}
			})
		}
		synctest.Wait()
		within(t, 100*time.Millisecond, func() {
			_, err := s.dialAMQP(webtest.Root, webtest.Password)
			must(t, err)
			_, err = s.dialAMQP("cached", password)
			must(t, err)
		})
		logins.Wait()
		within(t, 0, func() { s.authenticate(webtest.Root, webtest.Password) })

		for i := range 200 {
			logins.Go(func() { s.authenticate("cached", fmt.Sprint(i)) })
		}
		time.Sleep(1100 * time.Millisecond)
		if err := s.authenticate("cached", password); err == nil || err.Outcome != auth.Throttled {
			t.Errorf("after 200 guesses: got %v, want throttled", err)
		}
	})
}

// A follower has few connections to the leader, and a request keeps one while its login waits.
func TestWaitingLoginsDoNotDelayOthersOnAFollower(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.whoami("cached", password, 200, "")
		s.root.Must("GET", "/api/whoami", "")
		s.locked(func() { s.hangs = "uid=" })
		var logins sync.WaitGroup
		defer logins.Wait()
		for i := range 150 {
			logins.Go(func() { s.whoami(fmt.Sprint("user", i), password, 503, "LDAP directory is unavailable") })
			time.Sleep(time.Millisecond)
		}
		time.Sleep(500 * time.Millisecond)
		within(t, 100*time.Millisecond, func() {
			s.root.Must("GET", "/api/whoami", "")
			s.whoami("cached", password, 200, "")
		})
	})
}

func TestDirectoryAdministratorManagesTheCluster(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		alice := s.web.Login("alice", password)
		alice.Must("PUT", "/api/vhosts/v", "{}")
		alice.Must("PUT", "/api/parameters/shovel/v/s", `{"value":{"src-uri":"amqp:///v","src-queue":"a",
			"dest-uri":"amqp://bob:`+password+`@/v","dest-queue":"b"}}`)
		s.Await("the shovel to run", func() bool { return strings.Contains(alice.Must("GET", "/api/shovels", "").Body, `"running"`) })
		alice.Must("POST", "/api/definitions", alice.Must("GET", "/api/definitions", "").Body)
	})
}
