package directory

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/mqtttest"
)

// decideByName denies wrong passwords, and everything whose name or key contains "denied".
func decideByName(q webtest.Question) string {
	switch {
	case q.About == "user" && q.Get("password") != password:
		return "deny wrong password " + q.Get("password")
	case q.About == "user":
		return "allow management policymaker"
	case strings.Contains(q.Get("vhost")+q.Get("name")+q.Get("routing_key"), "denied"):
		return "deny"
	}
	return "allow"
}

func everything(webtest.Question) bool { return true }

func about(subject string) func(webtest.Question) bool {
	return func(q webtest.Question) bool { return q.About == subject }
}

// webSite is a site whose nodes ask a web service.
type webSite struct {
	*site
	service *webtest.AuthService
}

func withWebSite(t *testing.T, config webservice.Config, test func(*testing.T, *webSite), edits ...func(*server.Config)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &webSite{&site{t: t}, webtest.NewAuthService(t, config, decideByName)}
		s.Cluster = webtest.Start(t, append(edits, s.log.Capture, nodetest.WithMQTT, nodetest.WithSTOMP, s.service.Configure,
			func(c *server.Config) { c.AMQPAddr = c.Cluster.NodeID + ":5672" })...)
		s.AwaitFeatureLevel()
		s.follower = s.Followers()[0]
		s.web = s.Client("client", s.follower)
		s.root = s.web.As(webtest.Root)
		test(t, s)
		if s.log.Count(password)+s.log.Count(webtest.ServiceSecret) > 0 {
			t.Errorf("the log contains a secret:\n%s", s.log.String())
		}
	})
}

var cached = webservice.Config{CacheTime: time.Minute}

func (s *webSite) trySTOMP(user, password string) string {
	socket := s.Dial(s.follower.Config.STOMP.Addr)
	_, err := fmt.Fprintf(socket, "CONNECT\naccept-version:1.2\nlogin:%s\npasscode:%s\n\n\x00DISCONNECT\n\n\x00", user, password)
	must(s.t, err)
	answer, _ := io.ReadAll(socket)
	return string(answer)
}

// channel opens a channel with confirms on a new connection.
func (s *site) channel(user, password string) *amqp.Channel {
	s.t.Helper()
	conn, err := s.dialAMQP(user, password)
	must(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(s.t, err)
	must(s.t, ch.Confirm(false))
	return ch
}

// publish returns "confirmed", or why the channel has closed.
func publish(ch *amqp.Channel, exchange, key string, m amqp.Publishing) string {
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	if confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m); err == nil && confirm.Wait() {
		return "confirmed"
	}
	return fmt.Sprint(<-closed)
}

func expectText(t *testing.T, what, got, part string) {
	t.Helper()
	if !strings.Contains(got, part) {
		t.Errorf("%s: got %q, want %q", what, got, part)
	}
}

func (s *webSite) expectQuestions(want ...string) {
	s.t.Helper()
	if got := s.service.Questions(); !slices.Equal(got, want) {
		s.t.Errorf("got the questions\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func (s *site) dialNative(user string) (*client.Connection, *client.Channel) {
	s.t.Helper()
	return s.dialNativeWith(user, password)
}

func (s *site) dialNativeWith(user, password string) (*client.Connection, *client.Channel) {
	s.t.Helper()
	var addresses []string
	for _, n := range s.Nodes {
		addresses = append(addresses, n.NativeAddr())
	}
	conn, err := client.Dial(s.t.Context(), addresses, client.WithDialer(s.Dialer("client")), client.WithCredentials(user, password))
	must(s.t, err)
	s.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = conn.Close(ctx)
	})
	ch, err := conn.Channel(s.t.Context())
	must(s.t, err)
	return conn, ch
}

func TestEveryProtocolReportsEachAnswerOfTheService(t *testing.T) {
	withWebSite(t, cached, func(t *testing.T, s *webSite) {
		s.service.Hang(func(q webtest.Question) bool {
			return q.Get("username") == "slow" || q.About == "vhost" && q.Get("username") == "slow-vhost"
		})
		const outage = "the authentication service is unavailable"
		for name, p := range map[string]struct {
			try                                    func(user, password string) string
			accepted, refused, unavailable, inOpen string
		}{
			"native":  {s.tryNative, "<nil>", "ACCESS_REFUSED", outage, "no leader"},
			"go":      {s.tryAMQPGo, "<nil>", "(403)", outage, "(320)"},
			"1.0":     {s.try10, "<nil>", "code 0x1", outage, outage},
			"mqtt":    {s.tryMQTT, "0x0", "0x86", "closed", "closed"},
			"stomp":   {s.trySTOMP, "CONNECTED", "Access refused", outage, outage},
			"api":     {s.tryHTTP("GET", "/api/queues"), "200", "401", "503", "503"},
			"console": {s.tryHTTP("POST", "/v1/session"), "200", "401", "503", "200"},
		} {
			expectText(t, name+" without an answer", p.try("slow", password), p.unavailable)
			expectText(t, name+" without an answer about the vhost", p.try("slow-vhost", password), p.inOpen)
			expectText(t, name+" with the right password", p.try(name, password), p.accepted)
			s.service.Questions()
			for range 2 {
				expectText(t, name+" with a wrong password", p.try(name, password+"x"), p.refused)
			}
			if got := s.service.Questions(); len(got) != 1 && name != "mqtt" { // whose client IDs differ
				t.Errorf("%s: got the questions %q for a repeated wrong password, want one", name, got)
			}
		}
		s.service.Hang(everything)
		s.whoami("late", password, 503, outage)
		time.Sleep(15 * time.Second)
		s.root.Expect("GET", "/v1/problems", "", 200, "the-authentication-service-is-unavailable")
		if metrics := s.Client("client", s.Leader()).As(webtest.Root).Must("GET", "/metrics", "").Body; !strings.Contains(metrics,
			"\nwarren_auth_http_failures_total ") || strings.Contains(metrics, "\nwarren_auth_http_failures_total 0") {
			t.Error("the metrics count no failure")
		}
	})
}

func TestQuestionsOfAnMQTTClient(t *testing.T) {
	withWebSite(t, cached, func(t *testing.T, s *webSite) {
		s.root.Must("PUT", "/api/vhosts/farm", "")
		c := mqtttest.Connect(t, s.Dial(s.follower.Config.MQTT.Addr), mqtt.Login{ClientID: "c1", User: "farm:bot", Password: password})
		const user, object = "&tags=management+policymaker&username=bot", "resource?client_id=c1&name="
		s.expectQuestions("user?client_id=c1&password="+password+"&username=bot&vhost=farm",
			"vhost?client_id=c1&ip=unknown"+user+"&vhost=farm")
		for range 2 {
			c.Publish(mqtt.Message{Topic: "a/b"})
		}
		s.expectQuestions(object+"amq.topic&permission=write&resource=exchange"+user+"&vhost=farm",
			"topic?name=amq.topic&permission=write&resource=topic&routing_key=a.b"+user+
				"&variable_map.client_id=c1&variable_map.username=bot&variable_map.vhost=farm&vhost=farm")
	})
}

func TestAnswersAboutPublishesExpire(t *testing.T) {
	withWebSite(t, cached, func(t *testing.T, s *webSite) {
		for _, subject := range []string{"resource", "topic"} {
			s.service.Decide(decideByName)
			time.Sleep(5 * time.Second)
			ch := s.channel("ann", password)
			_, native := s.dialNative("ann")
			publishNative := func() error {
				_, err := native.Publish(t.Context(), "amq.topic", "k", client.Message{})
				return err
			}
			expectText(t, "first publish", publish(ch, "amq.topic", "k", amqp.Publishing{}), "confirmed")
			must(t, publishNative())
			s.service.Decide(func(q webtest.Question) string {
				if q.About == subject {
					return "deny"
				}
				return decideByName(q)
			})
			expectText(t, "cached publish", publish(ch, "amq.topic", "k", amqp.Publishing{}), "confirmed")
			other := s.channel("ann", password)
			for _, exchange := range []string{"amq.topic", "denied"} {
				if got := publish(other, exchange, "k", amqp.Publishing{}); (got == "confirmed") != (exchange != "denied") {
					t.Errorf("publish to %s: %s", exchange, got)
				}
			}
			time.Sleep(time.Minute)
			expectText(t, "revoked "+subject, publish(ch, "amq.topic", "k", amqp.Publishing{}), "(403)")
			expectText(t, "revoked native "+subject, fmt.Sprint(publishNative()), "ACCESS_REFUSED")
		}
	})
}

func TestStoredUsersComeBeforeTheService(t *testing.T) {
	withWebSite(t, cached, func(t *testing.T, s *webSite) {
		closed := s.channel("Bob", password).NotifyClose(make(chan *amqp.Error, 1))
		s.service.Questions()
		s.root.PutUser("bob", "management")
		expectText(t, "connection of a namesake", fmt.Sprint(<-closed), "a stored user has replaced")
		for _, name := range []string{"bob", "BOB", webtest.Root, "guest", "a\tb", strings.Repeat("x", 256)} {
			s.whoami(name, password, 401, "")
		}
		s.whoami("ann", strings.Repeat("x", 16<<10+1), 401, "")
		if _, err := s.Leader().Broker().Authenticate(t.Context(), auth.Login{Method: auth.Anonymously, Peer: "127.0.0.1:1"}); err == nil {
			t.Error("an anonymous client has bypassed the service")
		}

		// A follower that has not heard of a user must not send its password.
		heal := s.Partition(s.follower)
		s.Client("client", s.LeaderOf(s.Others(s.follower)...)).As(webtest.Root).PutUser("new", "")
		heal()
		expectText(t, "new stored user", s.tryNative("new", webtest.Password), "NOT_ALLOWED")
		s.expectQuestions()
	}, func(c *server.Config) { c.Broker.Anonymous, c.Broker.LoopbackUsers = "", []string{"guest"} })
}

func TestClosingConnectionsForgetsTheAnswersOnEveryNode(t *testing.T) {
	withWebSite(t, webservice.Config{CacheTime: time.Hour}, func(t *testing.T, s *webSite) {
		for _, user := range []string{"by-user", "by-name", "unconnected", "bystander"} {
			if user != "unconnected" {
				expectText(t, "publish", publish(s.channel(user, password), "amq.topic", "k", amqp.Publishing{}), "confirmed")
			}
			s.whoami(user, password, 200, "")
		}
		var listed []struct{ Name string }
		must(t, json.Unmarshal([]byte(s.root.Must("GET", "/api/connections/username/by-name", "").Body), &listed))
		s.service.Decide(func(q webtest.Question) string {
			if q.About == "resource" {
				return "deny"
			}
			return "allow"
		})
		for _, path := range []string{"username/by-user", url.PathEscape(listed[0].Name), "username/unconnected"} {
			s.root.Must("DELETE", "/api/connections/"+path, "")
		}
		for _, user := range []string{"by-user", "by-name", "unconnected"} {
			s.whoami(user, password, 401, "Not management user")
		}
		s.service.Decide(func(q webtest.Question) string {
			if q.About == "resource" {
				return "deny"
			}
			return decideByName(q) // the same tags as before, which are part of each question
		})
		s.root.Must("DELETE", "/api/connections/username/by-user", "")
		expectText(t, "publish after the closing", publish(s.channel("by-user", password), "amq.topic", "k", amqp.Publishing{}), "(403)")
		expectText(t, "publish of another user", publish(s.channel("bystander", password), "amq.topic", "k", amqp.Publishing{}), "confirmed")
	})
}

func TestServiceUsersCannotLeaveRightsBehind(t *testing.T) {
	withWebSite(t, cached, func(t *testing.T, s *webSite) {
		ann := s.web.Login("ann", password)
		shovel := func(uri string) string {
			return fmt.Sprintf(`{"value":{"src-uri":%q,"src-queue":"from","dest-uri":%[1]q,"dest-queue":"to"}}`, uri)
		}
		for _, uri := range []string{"amqp://", "amqp://ann@/%2F"} {
			ann.Expect("PUT", "/api/parameters/shovel/%2F/s", shovel(uri), 401, "needs a user and a password")
		}
		ann.Must("PUT", "/api/queues/%2F/from", "")
		ann.Must("PUT", "/api/queues/%2F/to", "")
		ann.Must("PUT", "/api/parameters/shovel/%2F/s", shovel("amqp://ann:"+password+"@/%2F"))
		stored := s.channel(webtest.Root, webtest.Password)
		deliveries, err := stored.Consume("to", "", true, false, false, false, nil)
		must(t, err)
		expectText(t, "publish", publish(stored, "", "from", amqp.Publishing{Body: []byte("moved")}), "confirmed")
		expectText(t, "shovelled message", string((<-deliveries).Body), "moved")

		s.service.Hang(about("resource"))
		ann.Expect("GET", "/api/whoami/queues/%2F/other", "", 503, "")
	})
}

func TestServiceWaitsForTheFeatureLevel(t *testing.T) {
	withWebSite(t, cached, func(t *testing.T, s *webSite) {
		s.whoami("ann", password, 503, "needs feature level 27")
		s.expectQuestions()
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(26)) })
}

func TestNewClusterAdmitsServiceUsersAtOnce(t *testing.T) {
	for _, size := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, size, webtest.NewAuthService(t, cached, decideByName).Configure)
			if _, err := c.Leader().Broker().Authenticate(t.Context(), auth.Login{User: "ann", Secret: password}); err != nil {
				t.Errorf("%d nodes: %v", size, err)
			}
		})
	}
}

func TestProfilesNeedTheAdministratorTagFromTheService(t *testing.T) {
	withWebSite(t, cached, func(t *testing.T, s *webSite) {
		s.service.Decide(func(q webtest.Question) string { return "allow " + q.Get("username") })
		s.service.Hang(func(q webtest.Question) bool { return q.Get("username") == "slow" })
		for _, n := range s.Others(s.follower) {
			n.Kill()
		}
		for user, status := range map[string]int{"administrator": 200, "monitoring": 401, "slow": 503} {
			s.web.Login(user, password).Expect("GET", "/debug/pprof/", "", status, "")
		}
	})
}

func TestServiceCanReplaceTheDefaultUser(t *testing.T) {
	withWebSite(t, webservice.Config{Only: true}, func(t *testing.T, s *webSite) {
		s.whoami("guest", "guest", 401, "")
		s.whoami("guest", password, 200, `"management","policymaker"`)
		if local, _ := s.Leader().Broker().GuestLogins(); local {
			t.Error("the node would warn about a password that it does not accept")
		}
	}, func(c *server.Config) {
		c.Broker.DefaultUser, c.Broker.DefaultPassword, c.Broker.LoopbackUsers = "", "", []string{}
	})
}

func TestNodeWithoutTheSettingsAdmitsNoServiceUser(t *testing.T) {
	withWebSite(t, cached, func(t *testing.T, s *webSite) {
		s.follower.Config.Broker.Tokens = nil
		s.follower.Restart()
		s.Leader()
		expectText(t, "login", s.tryAMQPGo("ann", password), "(320)")
	})
}

func TestServiceIsAskedAboutAnEmptyName(t *testing.T) {
	withWebSite(t, cached, func(t *testing.T, s *webSite) {
		expectText(t, "wrong password", s.tryAMQPGo("", "wrong"), "(403)")
		s.expectQuestions("user?password=wrong&username=")
		expectText(t, "native login", s.tryNative("", password), "<nil>")
		ch := s.channel("", password)
		expectText(t, "allowed publish", publish(ch, "amq.topic", "k", amqp.Publishing{}), "confirmed")
		expectText(t, "denied publish", publish(ch, "amq.topic", "denied", amqp.Publishing{}), "(403)")
		s.web.Login("", password).Expect("PUT", "/api/parameters/shovel/%2F/s",
			`{"value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}}`, 401, "needs a user and a password")
	})
}
