package directory

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/mqtttest"
	"github.com/warrenmq/warren/protocol/native"
)

// workload connects a client, and returns one round of its work.
type workload func(s *site, user, secret string) (round func(context.Context) error)

var workloads = map[string]workload{"AMQP 0-9-1": amqpWork, "AMQP 1.0": amqp10Work, "MQTT": mqttWork, "STOMP": stompWork,
	"native consumer": nativeWork, "native publisher": nativePublishes, "console": consoleWork, "shovel": shovelWork}

// amqpWork also uses the permissions that the leader checks for each request.
func amqpWork(s *site, user, secret string) func(context.Context) error {
	ch := s.channel(user, secret)
	return func(context.Context) error {
		if _, err := ch.QueueDeclare("polled", true, false, false, false, nil); err != nil {
			return err
		}
		if err := ch.QueueBind("polled", "polled", "amq.topic", false, nil); err != nil {
			return err
		}
		if result := publish(ch, "amq.topic", "polled", amqp.Publishing{}); result != "confirmed" {
			return errors.New(result)
		}
		_, _, err := ch.Get("polled", true)
		return err
	}
}

func amqp10Work(s *site, user, secret string) func(context.Context) error {
	s.root.Must("PUT", "/api/queues/%2F/ten", "")
	ctx, options := s.t.Context(), &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, secret)}
	conn, err := amqp10.NewConn(ctx, s.Dial(s.follower.AMQPAddr()), options)
	must(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close() })
	session, err := conn.NewSession(ctx, nil)
	must(s.t, err)
	sender, err := session.NewSender(ctx, "/queues/ten", nil)
	must(s.t, err)
	receiver, err := session.NewReceiver(ctx, "/queues/ten", nil)
	must(s.t, err)
	return func(ctx context.Context) error {
		if err := sender.Send(ctx, amqp10.NewMessage([]byte("job")), nil); err != nil {
			return err
		}
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return err
		}
		return receiver.AcceptMessage(ctx, m)
	}
}

func mqttWork(s *site, user, secret string) func(context.Context) error {
	s.root.Must("PUT", "/api/queues/%2F/wills", "")
	s.root.Must("POST", "/api/bindings/%2F/e/amq.topic/q/wills", `{"routing_key":"gone"}`)
	device := mqtttest.Connect(s.t, s.Dial(s.follower.Config.MQTT.Addr),
		mqtt.Login{ClientID: "c1", User: user, Password: secret, Will: &mqtt.Message{Topic: "gone"}})
	device.Subscribe(mqtt.Filter{Text: "readings"})
	return func(context.Context) error {
		device.Send(mqtt.Packet{Type: mqtt.Publish, Message: mqtt.Message{Topic: "readings"}})
		if p := device.Next(); p.Type != mqtt.Publish {
			return fmt.Errorf("got the packet %+v", p)
		}
		s.root.Expect("POST", "/api/queues/%2F/wills/get", `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`, 200, "[]")
		return nil
	}
}

func stompWork(s *site, user, secret string) func(context.Context) error {
	socket := s.Dial(s.follower.Config.STOMP.Addr)
	frames := bufio.NewReader(socket)
	exchange := func(request, want string) error {
		_, _ = io.WriteString(socket, request) // the answer shows a failure
		if frame, err := frames.ReadString(0); !strings.HasPrefix(strings.TrimSpace(frame), want) {
			return fmt.Errorf("got the frame %q and the error %v", frame, err)
		}
		return nil
	}
	must(s.t, exchange("CONNECT\naccept-version:1.1\nlogin:"+user+"\npasscode:"+secret+"\n\n\x00", "CONNECTED"))
	must(s.t, exchange("SUBSCRIBE\nid:1\ndestination:/queue/stomp\nreceipt:1\n\n\x00", "RECEIPT"))
	return func(context.Context) error { return exchange("SEND\ndestination:/queue/stomp\n\n\x00", "MESSAGE") }
}

func nativeWork(s *site, user, secret string) func(context.Context) error {
	s.root.Must("PUT", "/api/queues/%2F/native", "")
	_, ch := s.dialNativeWith(user, secret)
	consumer, err := ch.Consume(s.t.Context(), "native", client.ConsumeOptions{})
	must(s.t, err)
	return func(ctx context.Context) error {
		if _, err := ch.Publish(ctx, "", "native", client.Message{}); err != nil {
			return err
		}
		select {
		case d := <-consumer.Deliveries():
			if d == nil {
				return consumer.Err()
			}
			return d.Ack(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// nativePublishes has no record in the replicated state.
func nativePublishes(s *site, user, secret string) func(context.Context) error {
	_, ch := s.dialNativeWith(user, secret)
	return func(ctx context.Context) error {
		_, err := ch.Publish(ctx, "amq.topic", "native", client.Message{})
		return err
	}
}

// consoleSession logs in as the console does.
func (s *site) consoleSession(user, secret string) webtest.Client {
	r := s.web.Login(user, secret).Must("POST", "/v1/session", "")
	var session struct{ Token string }
	must(s.t, json.Unmarshal([]byte(r.Body), &session))
	cookie, _, _ := strings.Cut(r.Header.Get("Set-Cookie"), ";")
	return s.web.With("Warren-Session", session.Token).With("Cookie", cookie)
}

func consoleWork(s *site, user, secret string) func(context.Context) error {
	s.root.Must("PUT", "/api/vhosts/denied", "")
	s.root.Must("PUT", "/api/queues/%2F/shown", "")
	page := s.consoleSession(user, secret)
	return func(context.Context) error {
		for path, want := range map[string]string{"/v1/session": user, "/api/queues": "shown", "/api/queues/%2F/shown": "shown"} {
			if r := page.Do("GET", path, ""); r.Status != 200 || !strings.Contains(r.Body, want) {
				return fmt.Errorf("%s: got %d %s", path, r.Status, r.Body)
			}
		}
		return nil
	}
}

func shovelWork(s *site, user, secret string) func(context.Context) error {
	s.root.Must("PUT", "/api/queues/%2F/from", "")
	s.root.Must("PUT", "/api/queues/%2F/to", "")
	s.root.Must("PUT", "/api/parameters/shovel/%2F/s", fmt.Sprintf(
		`{"value":{"src-uri":%q,"src-queue":"from","dest-uri":%[1]q,"dest-queue":"to"}}`, "amqp://"+user+":"+secret+"@/%2F"))
	stored := s.channel(webtest.Root, webtest.Password)
	deliveries, err := stored.Consume("to", "", true, false, false, false, nil)
	must(s.t, err)
	return func(ctx context.Context) error {
		body := time.Now().String()
		expectText(s.t, "publish", publish(stored, "", "from", amqp.Publishing{Body: []byte(body)}), "confirmed")
		for {
			select {
			case d := <-deliveries:
				if string(d.Body) == body { // a new leader may repeat an earlier one
					return nil
				}
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
}

// workThroughAnOutage runs a client of each kind before and after fail, and under further leaders.
func (s *site) workThroughAnOutage(user, secret string, fail func()) {
	rounds := map[string]func(context.Context) error{}
	for name, start := range workloads {
		rounds[name] = start(s, user, secret)
	}
	work := func(when string, limit time.Duration) {
		for name, round := range rounds {
			ctx, cancel := context.WithTimeout(s.t.Context(), limit)
			if err := errors.Join(round(ctx), ctx.Err()); err != nil {
				s.t.Errorf("%s %s: %v", name, when, err)
				delete(rounds, name)
			}
			cancel()
		}
	}
	work("before the outage", time.Minute)
	fail()
	for range 7 { // longer than any answer or login is remembered without use
		time.Sleep(time.Minute)
		work("during the outage", 20*time.Second)
	}
	work("without a pause", 3*time.Second)

	first := s.Leader()
	for _, n := range s.Others(first, s.follower) {
		n.Restart() // it must learn of the sessions from the leader
	}
	time.Sleep(5 * time.Second)
	first.Kill()
	s.Leader()
	work("after the leader was killed", 30*time.Second)
	first.Restart()
	for range 2 {
		time.Sleep(5 * time.Second)
		must(s.t, s.Leader().Node().TransferLeadership(s.t.Context()))
		time.Sleep(5 * time.Second)
		work("after a transfer of the leadership", 30*time.Second)
	}
	for s.Leader() == s.follower { // whose own connections would end with it
		must(s.t, s.follower.Node().TransferLeadership(s.t.Context()))
		time.Sleep(5 * time.Second)
	}
	s.Leader().Restart()
	s.Leader()
	work("after a restart of the leader", 30*time.Second)

	expectText(s.t, "new AMQP login", s.tryAMQPGo(user, secret), "(320)")
	expectText(s.t, "new console login", s.tryHTTP("POST", "/v1/session")(user, secret), "503")
	s.whoami(user, secret, 503, "")
	if got := s.tryNative(user, secret); got == "<nil>" {
		s.t.Error("a new native client has logged in")
	}
}

func respondWith(status int) func(*webSite) {
	return func(s *webSite) {
		s.service.Respond(func(w http.ResponseWriter, _ webtest.Question) { w.WriteHeader(status) })
	}
}

func TestClientsWorkThroughAnOutageOfTheService(t *testing.T) {
	for name, fail := range map[string]func(*webSite){
		"status 404": respondWith(http.StatusNotFound),
		"no answer":  func(s *webSite) { s.service.Hang(everything) },
	} {
		t.Run(name, func(t *testing.T) {
			withWebSite(t, webservice.Config{}, func(t *testing.T, s *webSite) {
				s.workThroughAnOutage("ann", password, func() { fail(s) })
				s.root.Expect("GET", "/v1/problems", "", 200, "the-authentication-service-is-unavailable")
			})
		})
	}
}

func TestClientsWorkThroughAnOutageOfTheDirectory(t *testing.T) {
	t.Parallel()
	withSite(t, func(t *testing.T, s *site) {
		s.workThroughAnOutage("ann", password, func() { s.locked(func() { s.hangs = "uid=" }) })
	}, nodetest.WithSTOMP)
}

// rotatedKeys is the verifier of a node that has not fetched the issuer's latest key, and cannot once
// the issuer is down. A token ends with the user's name.
type rotatedKeys struct {
	down    atomic.Bool
	expires time.Time
}

const tokenPrefix = "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0."

func (k *rotatedKeys) Verify(_ context.Context, raw string) (*oauth.Token, error) {
	if k.down.Load() {
		return nil, oauth.ErrUnavailable
	}
	token, err := oauth.FromScopes(raw[strings.LastIndexByte(raw, '.')+1:], strings.Fields(allRights+" write:*/*/* read:*/*/*"))
	if err == nil {
		token.Expires = k.expires
	}
	return token, err
}

func withIssuer(t *testing.T, test func(*testing.T, *site, *rotatedKeys)) {
	t.Parallel()
	keys := new(rotatedKeys)
	withSite(t, func(t *testing.T, s *site) {
		keys.expires = time.Now().Add(20 * time.Minute)
		test(t, s, keys)
	}, nodetest.WithSTOMP, func(c *server.Config) { c.Broker.Tokens = auth.Providers{TokenVerifier: keys} })
}

func TestClientsWorkThroughAnOutageOfTheIssuer(t *testing.T) {
	withIssuer(t, func(t *testing.T, s *site, keys *rotatedKeys) {
		s.workThroughAnOutage("anna", tokenPrefix+"anna", func() { keys.down.Store(true) })
	})
}

func TestTokenLastsUntilItExpiresDuringAnOutage(t *testing.T) {
	withIssuer(t, func(t *testing.T, s *site, keys *rotatedKeys) {
		const token = tokenPrefix + "anna"
		conn, err := s.dialAMQP("", token)
		must(t, err)
		closed := conn.NotifyClose(make(chan *amqp.Error, 1))
		native, page := nativePublishes(s, "", token), s.consoleSession("anna", token)
		page.Must("GET", "/api/queues", "")
		keys.down.Store(true)
		must(t, conn.UpdateSecret(token, "renewed"))
		for time.Until(keys.expires) > time.Minute {
			page.Must("GET", "/api/queues", "")
			time.Sleep(time.Minute)
		}
		expectText(t, "AMQP connection", fmt.Sprint(<-closed), "the access token has expired")
		time.Sleep(5 * time.Second)
		page.Expect("GET", "/api/queues", "", 503, "")
		s.expectStalled("native client", native)
	})
}

func (s *site) expectStalled(what string, round func(context.Context) error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Second)
	defer cancel()
	if round(ctx) == nil {
		s.t.Errorf("the %s still works", what)
	}
}

func TestRenewedTokenOfANativeClientSurvivesALeaderChange(t *testing.T) {
	withIssuer(t, func(t *testing.T, s *site, keys *rotatedKeys) {
		conn, ch := s.dialNativeWith("", tokenPrefix+"anna")
		must(t, conn.UpdateSecret(t.Context(), "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJiIn0.anna"))
		keys.down.Store(true)
		expectText(t, "renewal", fmt.Sprint(conn.UpdateSecret(t.Context(), tokenPrefix+"anna")), "cannot fetch")
		time.Sleep(time.Second)
		synctest.Wait() // until the followers know the new token
		s.Leader().Kill()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := ch.Publish(ctx, "amq.topic", "k", client.Message{})
		must(t, err)
	})
}

func TestOutageAllowsNothingNew(t *testing.T) {
	withWebSite(t, webservice.Config{}, func(t *testing.T, s *webSite) {
		used, idle := s.channel("ann", password), s.channel("ann", password)
		expectText(t, "first publish", publish(used, "amq.topic", "k", amqp.Publishing{}), "confirmed")
		respondWith(http.StatusMethodNotAllowed)(s)
		time.Sleep(10 * time.Second)
		expectText(t, "same key", publish(used, "amq.topic", "k", amqp.Publishing{}), "confirmed")
		expectText(t, "other connection", publish(idle, "amq.topic", "k", amqp.Publishing{}), "(320)")
		expectText(t, "other key", publish(used, "amq.topic", "other", amqp.Publishing{}), "(320)")
	})
}

func TestRememberedLoginOpensNoSecondSession(t *testing.T) {
	withWebSite(t, webservice.Config{}, func(t *testing.T, s *webSite) {
		secret, other := []byte("0123456789abcdef"), []byte("fedcba9876543210")
		// connect logs in, opens a channel and sends a request. It returns the first refusal.
		connect := func(password string, secret []byte, request native.Frame) string {
			hello := &native.ResumingHello{Secret: secret}
			hello.Hello = native.Hello{Version: 1, Vhost: "/", Mechanism: "PLAIN", Response: []byte("\x00ann\x00" + password)}
			socket := s.Dial(s.Leader().NativeAddr())
			frames := native.NewReader(socket, native.DefaultFrameMax)
			for _, f := range []native.Frame{hello, &native.ChannelOpen{}, request} {
				_, err := socket.Write(native.Append(nil, f))
				must(t, err)
				kind, payload, err := frames.Next()
				must(t, err)
				var reply native.Reply
				must(t, native.DecodeReply(kind, payload, &reply))
				if reply.Code != native.OK {
					return reply.Message
				}
			}
			return "accepted"
		}
		resume := &native.Resume{Secret: secret}
		expectText(t, "first connection", connect(password, secret, resume), "accepted")
		respondWith(http.StatusBadGateway)(s)
		time.Sleep(10 * time.Second)
		expectText(t, "other password", connect("other", secret, resume), "service is unavailable")
		expectText(t, "other secret", connect(password, other, resume), "service is unavailable")
		expectText(t, "other session", connect(password, secret, &native.Resume{Secret: other}), "may only resume")
		expectText(t, "no resume", connect(password, secret, &native.Get{Queue: "q"}), "may only resume")
		expectText(t, "same session", connect(password, secret, resume), "accepted")
	})
}

func TestEndedAccessDoesNotReturnInAnOutage(t *testing.T) {
	deny := func(subject string) func(*webSite) {
		return func(s *webSite) {
			s.service.Decide(func(q webtest.Question) string {
				if q.About == subject {
					return "deny"
				}
				return decideByName(q)
			})
		}
	}
	closeAll := func(s *webSite) { s.root.Must("DELETE", "/api/connections/username/ann", "") }
	for name, c := range map[string]struct {
		start workload
		end   func(*webSite)
	}{
		"native client is denied": {nativePublishes, deny("topic")},
		"console is denied":       {consoleWork, deny("user")},
		"native client is closed": {nativePublishes, func(s *webSite) {
			respondWith(http.StatusBadGateway)(s)
			closeAll(s)
		}},
		"console is closed": {consoleWork, func(s *webSite) {
			respondWith(http.StatusBadGateway)(s)
			closeAll(s)
		}},
		"console is idle": {consoleWork, func(s *webSite) {
			respondWith(http.StatusBadGateway)(s)
			time.Sleep(5 * time.Minute)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withWebSite(t, webservice.Config{}, func(t *testing.T, s *webSite) {
				round := c.start(s.site, "ann", password)
				must(t, round(t.Context()))
				time.Sleep(10 * time.Second)
				c.end(s)
				s.expectStalled("client", round)
				respondWith(http.StatusBadGateway)(s)
				time.Sleep(10 * time.Second)
				s.expectStalled("client during the outage", round)
				s.Leader().Kill()
				s.Leader()
				s.expectStalled("client under the next leader", round)
			})
		})
	}
}
