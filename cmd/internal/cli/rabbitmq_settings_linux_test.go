package cli

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// withPorts gives the management API and the metrics fixed ports, and returns their addresses.
func (s *rabbitSite) withPorts() (management, metrics string) {
	addresses, err := loopback.Addresses(2)
	proctest.Must(s.t, err)
	port := func(i int) string { _, p, _ := net.SplitHostPort(addresses[i]); return p }
	s.write("CONFIG_FILES/ports.conf", "management.tcp.port = "+port(0)+"\nprometheus.tcp.ip = 127.0.0.1\nprometheus.tcp.port = "+port(1))
	return addresses[0], addresses[1]
}

// fromPage sends a request as a page of another site, and requires a status and a part of the response.
func (s *rabbitSite) fromPage(origin, method, url, body string, status int, want string) {
	s.t.Helper()
	request, err := http.NewRequest(method, "http://"+url, strings.NewReader(body))
	proctest.Must(s.t, err)
	request.Header.Set("Origin", origin)
	request.Close = true
	r, err := http.DefaultClient.Do(request)
	proctest.Must(s.t, err)
	defer r.Body.Close()
	var got strings.Builder
	proctest.Must(s.t, r.Header.Write(&got))
	if _, err := io.Copy(&got, r.Body); err != nil || r.StatusCode != status || !strings.Contains(got.String(), want) {
		s.t.Errorf("%s %s: got %d, %v and %.600q, want %d and %q", method, url, r.StatusCode, err, &got, status, want)
	}
}

func TestRabbitMQSettingsReachEveryVhost(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "default_queue_type = quorum\nquorum_queue.property_equivalence.relaxed_checks_on_redeclaration = true\n"+
		"default_limits.vhosts.1.max_queues = 1\ndefault_policies.operator.cap.max_length = 5")
	address, _ := s.withPorts()
	defer s.start()()
	api := "guest:guest@" + address + "/api/"
	s.fromPage("", "PUT", api+"vhosts/added", "{}", 201, "")
	s.fromPage("", "POST", api+"definitions", `{"vhosts": [{"name": "imported"}, {"name": "own", "default_queue_type": "classic"}]}`, 204, "")
	for vhost, kind := range map[string]string{"%2F": "quorum", "added": "quorum", "imported": "quorum", "own": "classic"} {
		s.fromPage("", "PUT", api+"vhosts/"+vhost, `{"description": "changed"}`, 204, "")
		queue := api + "queues/" + vhost + "/q"
		s.fromPage("", "PUT", queue, `{"durable": true}`, 201, "")
		s.fromPage("", "PUT", queue, `{"durable": true, "arguments": {"x-queue-type": "classic"}}`, 204, "")
		s.fromPage("", "GET", queue, "", 200, `"type":"`+kind+`"`)
		s.fromPage("", "GET", queue, "", 200, `"max-length":5`)
		s.fromPage("", "PUT", queue+"2", `{"durable": true}`, 400, "limit")
	}
}

func TestRabbitMQSettingsForTheWeb(t *testing.T) {
	t.Parallel()
	const origin = "https://ops.example"
	s := newRabbitSite(t, "management.path_prefix = /api\nmanagement.cors.allow_origins.1 = "+origin+
		"\nmanagement.csp.policy = a, b\nprometheus.path = /own")
	address, metrics := s.withPorts()
	defer s.start("RABBITMQ_ENABLED_PLUGINS=rabbitmq_management,rabbitmq_prometheus")()
	api := "guest:guest@" + address + "/api"
	s.fromPage(origin, "GET", api+"/api/vhosts/%2F", "", 200, "Allow-Origin: "+origin)
	s.fromPage(origin, "OPTIONS", address+"/api/vhosts/a", "", 200, "Max-Age: 1800")
	s.fromPage(origin, "PUT", api+"/vhosts/a", "{}", 201, "")
	s.fromPage("https://other.example", "PUT", api+"/vhosts/b", "{}", 403, "")
	s.fromPage("", "GET", address+"/api/", "", 200, "Content-Security-Policy: a, b\r\n")
	s.fromPage("", "GET", address+"/metrics", "", 401, "")
	s.fromPage("", "GET", metrics+"/own", "", 200, "rabbitmq_identity_info")
	s.fromPage("", "GET", metrics+"/own/../api/users", "", 404, "")
}

func TestManagementPluginChangesOnARunningNode(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "auth_mechanisms.1 = EXTERNAL")
	address, _ := s.withPorts()
	stop := s.start()
	s.fromPage("", "GET", "guest:guest@"+address+"/api/backup", "", 401, "password guest")
	s.ctl("add_user ops secret", 0, "")
	s.ctl("set_user_tags ops monitoring", 0, "")
	s.fromPage("", "GET", "ops:secret@"+address+"/v1/cluster", "", 200, address) // the command line finds the port there
	for _, line := range []string{"enable", "disable"} {
		plugins := s.server()
		plugins.Args = []string{"rabbitmq-plugins", line, "rabbitmq_management"}
		if out, err := plugins.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", line, err, out)
		}
		s.fromPage("", "GET", "ops:secret@"+address+"/api/whoami", "", 200, "ops")
		stop()
		stop = s.start()
	}
	stop()
	s.start("WARREN_HTTP_ADDR=" + address)()
}

func TestRabbitMQsDefaultsBelongToTheData(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "")
	address, _ := s.withPorts()
	defer s.start("RABBITMQ_ENABLED_PLUGINS=rabbitmq_mqtt")()
	api := "guest:guest@" + address + "/api/"
	check := func(queue, arguments, key string) {
		t.Helper()
		s.fromPage("", "PUT", api+"queues/%2F/"+queue, `{"durable": true}`, 201, "")
		s.fromPage("", "GET", api+"queues/%2F/"+queue, "", 200, `"arguments":`+arguments)
		s.fromPage("", "POST", api+"bindings/%2F/e/amq.topic/q/"+queue, `{"routing_key": "#"}`, 201, "")
		device, err := net.Dial("tcp", s.mqtt)
		proctest.Must(t, err)
		defer device.Close()
		_, err = io.WriteString(device, "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00"+"\x32\x09\x00\x05a/b.c\x00\x01")
		proctest.Must(t, err)
		_, err = io.ReadFull(device, make([]byte, 8)) // CONNACK and PUBACK
		proctest.Must(t, err)
		s.fromPage("", "POST", api+"queues/%2F/"+queue+"/get", `{"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}`, 200, key)
	}
	check("new", `{"x-queue-type":"classic"}`, "a.b.c")
	s.ctl("clear_global_parameter warren_rabbitmq_defaults", 0, "") // as in the data of an earlier release
	s.fromPage("", "POST", api+"definitions?report=true", `{"global_parameters": [{"name": "warren_rabbitmq_defaults", "value": true}]}`, 200, "--mqtt-dots")
	check("old", "{}", "a.b/c")

	r, err := http.Get("http://" + api + "backup")
	proctest.Must(t, err)
	backup, err := io.ReadAll(r.Body)
	proctest.Must(t, errors.Join(err, r.Body.Close()))
	for _, line := range []string{"stop_app", "reset", "start_app"} {
		s.ctl(line, 0, "")
	}
	s.fromPage("", "POST", api+"restore", string(backup), 200, "")
	s.ctl("await_startup", 0, "")
	check("restored", "{}", "a.b/c")
}

func TestNewNodeLimitsDeliveriesLikeRabbitMQ(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "")
	defer s.start()()
	conn, ch := s.channel()
	defer conn.Close()
	_, err := ch.QueueDeclare("parked", true, false, false, false, nil)
	must(t, err)
	_, err = ch.QueueDeclare("work", true, false, false, false,
		amqp.Table{"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "parked"})
	must(t, err)
	jobs, err := ch.Consume("work", "", false, false, false, false, nil)
	must(t, err)
	parked, err := ch.Consume("parked", "", true, false, false, false, nil)
	must(t, err)
	must(t, ch.Publish("", "work", false, false, amqp.Publishing{Body: []byte("poison")}))
	for deliveries := range 100 {
		select {
		case d := <-jobs:
			must(t, d.Reject(true))
		case <-parked:
			if deliveries != 21 {
				t.Errorf("the job was dead-lettered after %d deliveries, want 21", deliveries)
			}
			return
		}
	}
	t.Error("the job was not dead-lettered after 100 deliveries")
}

func TestConvertedSettingsKeepTheirMeaning(t *testing.T) {
	s := newRabbitSite(t, "default_queue_type = quorum\nmanagement.csp.policy = a, b\nprometheus.return_per_object_metrics = true\n"+
		`default_limits.vhosts.1.pattern = ^\d,"`+"\ndefault_limits.vhosts.1.max_queues = 1")
	s.write("warren.toml", warren(t, "", "convert-config", s.dir+"/CONFIG_FILE"))
	got, err := parseServe([]string{"--config", s.dir + "/warren.toml"})
	proctest.Must(t, err)
	if got.Problems() != nil || got.DefaultQueueType != "quorum" || !got.MetricsPerObject || len(got.HTTPHeaders) != 1 ||
		got.VhostDefaults != `[{"vhosts":"^\\d,\"","limits":{"max-queues":1}}]` {
		t.Errorf("got the problems %v with %+v, %+v and %+v", got.Problems(), got.Definitions, got.Metrics, got.Web)
	}
}

func TestDisablingAPluginDisconnectsItsClients(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "")
	s.write("ENABLED_PLUGINS_FILE", "[rabbitmq_stomp].")
	defer s.start()()
	other, ch := s.channel()
	defer other.Close()
	conn, err := net.Dial("tcp", s.stomp)
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = io.WriteString(conn, "CONNECT\nlogin:guest\npasscode:guest\n\n\x00")
	must(t, err)
	if frame, err := bufio.NewReader(conn).ReadString(0); !strings.HasPrefix(frame, "CONNECTED") {
		t.Fatalf("got the frame %q and the error %v, want CONNECTED", frame, err)
	}

	plugins := s.server()
	plugins.Args = []string{"rabbitmq-plugins", "disable", "rabbitmq_stomp"}
	must(t, plugins.Run())
	if _, err := io.ReadAll(conn); os.IsTimeout(err) {
		t.Error("the STOMP client is still connected")
	}
	must(t, ch.Qos(1, 0, false))
}
