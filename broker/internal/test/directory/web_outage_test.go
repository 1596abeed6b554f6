package directory

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/mqtttest"
)

func TestHangingServiceDelaysNoStoredUser(t *testing.T) {
	withWebSite(t, cached, func(t *testing.T, s *webSite) {
		stored := s.channel(webtest.Root, webtest.Password)
		work := func() time.Duration {
			began := time.Now()
			_, err := stored.QueueDeclare("stored", true, false, false, false, nil)
			must(t, err)
			expectText(t, "stored user", publish(stored, "", "stored", amqp.Publishing{}), "confirmed")
			expectText(t, "stored MQTT user", s.tryMQTT(webtest.Root, webtest.Password), "0x0")
			expectText(t, "stored native user", s.tryNative(webtest.Root, webtest.Password), "<nil>")
			s.root.Must("GET", "/api/queues", "")
			return time.Since(began)
		}
		usual := work()
		var channels []*amqp.Channel
		for i := range 100 {
			channels = append(channels, s.channel(fmt.Sprint("user", i), password))
			s.whoami(fmt.Sprint("user", i), password, 200, "")
		}
		s.service.Hang(func(q webtest.Question) bool { return q.About != "user" || q.Get("username") == "new" })
		finished := make(chan struct{})
		go func() {
			defer close(finished)
			concurrently(len(channels), func(i int) {
				user := fmt.Sprint("user", i)
				time.Sleep(time.Duration(i) * time.Millisecond) // a listener's backlog is limited
				concurrently(4, func(kind int) {
					switch {
					case kind == 0 && i%2 == 0:
						expectText(t, "publish", publish(channels[i], "amq.topic", "k", amqp.Publishing{}), "(320)")
					case kind == 0:
						_, err := channels[i].QueueDeclare("q", true, false, false, false, nil)
						expectText(t, "declaration", fmt.Sprint(err), "the authentication service is unavailable")
					case kind == 1:
						expectText(t, "MQTT", s.tryMQTT(user, password), "closed")
					case kind == 2:
						s.web.Login(user, password).Expect("PUT", "/api/queues/%2F/q", "", 503, "")
					default:
						s.whoami("new", password, 503, "")
					}
				})
			})
		}()
		time.Sleep(time.Second)
		synctest.Wait() // until all of them wait for the service
		if took := work(); took > 2*usual {
			t.Errorf("the stored user took %v while the service hung, and %v before", took, usual)
		}
		<-finished
		s.root.Expect("GET", "/api/queues/%2F/q", "", 404, "")
	})
}

func TestConsumersSurviveALeaderChangeWhileTheServiceHangs(t *testing.T) {
	withWebSite(t, webservice.Config{}, func(t *testing.T, s *webSite) {
		s.root.Must("PUT", "/api/queues/%2F/jobs", "")
		deliveries, err := s.channel("ann", password).Consume("jobs", "", false, false, false, false, nil)
		must(t, err)
		device := mqtttest.Connect(t, s.Dial(s.follower.Config.MQTT.Addr), mqtt.Login{ClientID: "c1", User: "bot", Password: password})
		device.Subscribe(mqtt.Filter{Text: "news", QoS: 1})
		s.service.Hang(everything)
		time.Sleep(10 * time.Second)
		s.service.Questions()

		s.Leader().Kill()
		s.Leader()
		s.root.PutUser("other", "") // any change of the users must leave them alone too
		stored := s.channel(webtest.Root, webtest.Password)
		expectText(t, "publish", publish(stored, "", "jobs", amqp.Publishing{Body: []byte("job")}), "confirmed")
		expectText(t, "publish", publish(stored, "amq.topic", "news", amqp.Publishing{}), "confirmed")
		d := <-deliveries
		expectText(t, "delivery", string(d.Body), "job")
		must(t, d.Ack(false))
		device.Expect(mqtt.Publish)
		s.expectQuestions()
	})
}

// The new leader asks the service again about a native client's consumers.
func TestNativeSessionResumesWithTheCurrentRights(t *testing.T) {
	withWebSite(t, webservice.Config{}, func(t *testing.T, s *webSite) {
		_, ch := s.dialNative("ann")
		consumers := map[string]*client.Consumer{}
		for _, queue := range []string{"kept", "lost"} {
			s.root.Must("PUT", "/api/queues/%2F/"+queue, "")
			var err error
			consumers[queue], err = ch.Consume(t.Context(), queue, client.ConsumeOptions{})
			must(t, err)
		}
		send := func(queue string) {
			expectText(t, "publish", publish(s.channel(webtest.Root, webtest.Password), "", queue, amqp.Publishing{}), "confirmed")
		}
		send("kept")
		held := <-consumers["kept"].Deliveries()
		time.Sleep(10 * time.Second)
		s.service.Decide(func(q webtest.Question) string {
			if q.Get("name") == "lost" {
				return "deny"
			}
			return decideByName(q)
		})
		s.Leader().Kill()
		s.Leader()
		send("lost")
		must(t, held.Ack(t.Context()))
		if d := <-consumers["lost"].Deliveries(); d != nil {
			t.Error("a consumer has resumed without the read permission")
		}
		expectText(t, "revoked consumer", fmt.Sprint(consumers["lost"].Err()), "ACCESS_REFUSED")

		s.service.Hang(about("resource"))
		time.Sleep(10 * time.Second)
		old := s.Leader()
		must(t, old.Node().TransferLeadership(t.Context()))
		time.Sleep(20 * time.Second)
		s.service.Hang(nil)
		send("kept")
		if d := <-consumers["kept"].Deliveries(); d == nil || d.Redelivered {
			t.Errorf("got %+v after the outage, want a new message; the error is %v", d, consumers["kept"].Err())
		}
	})
}

// A later publish must not overtake one that the client repeats, which would then count as a duplicate.
func TestNativePublishesKeepTheirOrderThroughAnOutage(t *testing.T) {
	withWebSite(t, cached, func(t *testing.T, s *webSite) {
		s.root.Must("PUT", "/api/queues/%2F/q", "")
		s.root.Must("POST", "/api/bindings/%2F/e/amq.topic/q/q", `{"routing_key":"#"}`)
		_, ch := s.dialNative("ann")
		recovery := time.Now().Add(3 * time.Second)
		s.service.Respond(func(w http.ResponseWriter, q webtest.Question) {
			if q.Get("routing_key") == "1" && time.Now().Before(recovery) {
				w.WriteHeader(http.StatusInternalServerError)
			}
			_, _ = io.WriteString(w, decideByName(q))
		})
		var futures []*client.Confirm
		for i := range 4 {
			f, err := ch.PublishAsync(t.Context(), "amq.topic", fmt.Sprint(i), client.Message{})
			must(t, err)
			futures = append(futures, f)
		}
		for _, f := range futures {
			_, err := f.Wait(t.Context())
			must(t, err)
		}
		stored, got := s.channel(webtest.Root, webtest.Password), ""
		for d, ok, _ := stored.Get("q", true); ok; d, ok, _ = stored.Get("q", true) {
			got += d.RoutingKey
		}
		if got != "0123" {
			t.Errorf("got the messages %q, want 0123", got)
		}
	})
}

// A wrong password would otherwise cost nothing, while the cache reveals the right one.
func TestGuessesAreThrottledDuringAnOutage(t *testing.T) {
	withWebSite(t, cached, func(t *testing.T, s *webSite) {
		s.service.Respond(func(w http.ResponseWriter, q webtest.Question) {
			if q.Get("username") != "ann" || q.Get("password") != password {
				w.WriteHeader(http.StatusBadGateway)
			}
			_, _ = io.WriteString(w, "allow")
		})
		for user, throttled := range map[string]bool{"uncached": false, "ann": true} {
			began := time.Now()
			s.Leader().Broker().Authenticate(t.Context(), auth.Login{User: user, Secret: password, Peer: user + ":1"})
			for i := range 40 {
				s.Leader().Broker().Authenticate(t.Context(), auth.Login{User: user, Secret: fmt.Sprint(i), Peer: user + ":1"})
			}
			if took := time.Since(began); took > time.Second != throttled {
				t.Errorf("40 guesses for %s took %v", user, took)
			}
		}
	})
}
