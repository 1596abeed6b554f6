//go:build rabbitmq

package rabbitmq

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// serviceCase is an operation of one user. The service allows everything, except that it gives the
// answer to the questions at one URL. A redirect leads to that URL with a final slash, which allows.
type serviceCase struct {
	operation, url string
	status         int
	body           string
	noPassword     bool
}

func (c serviceCase) String() string {
	switch {
	case c.noPassword:
		return c.operation + ", no password"
	case c.url == "":
		return c.operation
	}
	return fmt.Sprintf("%s, %s answers %d %q", c.operation, c.url, c.status, c.body)
}

func serviceCases(method string) (cases []serviceCase) {
	answer := func(operation, url string, status int, bodies ...string) {
		for _, body := range bodies {
			cases = append(cases, serviceCase{operation: operation, url: url, status: status, body: body})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(serviceOperations)) {
		cases = append(cases, serviceCase{operation: name})
		switch _, verb, _ := strings.Cut(name, " "); verb {
		case "login":
			cases = append(cases, serviceCase{operation: name, noPassword: true})
			answer(name, "user", 200, "deny")
			answer(name, "vhost", 200, "deny")
		case "publish", "subscribe", "bind", "unused will", "dead letters":
			answer(name, "topic", 200, "deny")
			answer(name, "resource", 200, "deny")
		case "consume", "declare", "declare passively", "get":
			answer(name, "resource", 200, "deny")
		case "show":
			answer(name, "vhost", 200, "deny")
		}
	}
	answer("amqp login", "user", 200, "ALLOW", "allow\n", " allow ", "allow Management  b", "deny because", "allowed", "", "yes")
	answer("http login", "user", 200, "allow", "allow Administrator", "allow monitoring\n", "allow\tmanagement")
	statuses := []int{201, 307, 308, 403, 404, 405, 422, 500}
	if method == "get" { // after a POST, RabbitMQ follows these with a GET that has no fields
		statuses = append(statuses, 301, 302)
	}
	for _, status := range statuses {
		answer("amqp login", "user", status, "allow")
		answer("amqp consume", "resource", status, "allow")
	}
	answer("amqp login", "vhost", 200, "deny because", "allow management", "yes")
	answer("amqp consume", "resource", 200, "Allow", "allow\n", "deny because", "allow management", "", "yes")
	return cases
}

// recordingService knows the user caseNNN for each case.
type recordingService struct {
	cases     []serviceCase
	mu        sync.Mutex
	questions map[int][]string // by case; -1 has those about other users
	stopped   map[int]bool     // the cases whose questions about permissions get no response
}

func userOfCase(i int) string { return fmt.Sprintf("case%03d", i) }

var generatedName = regexp.MustCompile(`(amq\.gen|stomp-subscription)-[\w-]+`)

func (s *recordingService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	question := []string{r.URL.Path[1:], r.Method}
	if err := r.ParseForm(); err != nil {
		question = append(question, err.Error())
	}
	for _, name := range slices.Sorted(maps.Keys(r.Form)) {
		question = append(question, name+"="+strings.Join(r.Form[name], "|"))
	}
	i, c := -1, serviceCase{}
	if _, err := fmt.Sscanf(r.FormValue("username"), "case%d", &i); err == nil {
		c = s.cases[i]
	} else if r.FormValue("username") == "" {
		i = slices.Index(s.cases, serviceCase{operation: namelessLogin})
	}
	text := generatedName.ReplaceAllString(strings.ReplaceAll(strings.Join(question, " "), userOfCase(i), "USER"), "$1-ID")
	s.mu.Lock()
	s.questions[i] = append(s.questions[i], text)
	stopped := s.stopped[i]
	s.mu.Unlock()
	switch {
	case i < 0:
		_, _ = io.WriteString(w, "deny")
	case stopped && r.Form.Has("permission"):
		panic(http.ErrAbortHandler)
	case question[0] == c.url && c.status/100 == 3:
		r.URL.Path += "/"
		w.Header().Set("Location", "http://"+r.Host+r.URL.RequestURI())
		w.WriteHeader(c.status)
	case question[0] == c.url:
		w.WriteHeader(c.status)
		_, _ = io.WriteString(w, c.body)
	case question[0] == "user":
		_, _ = io.WriteString(w, "allow management device")
	default:
		_, _ = io.WriteString(w, "allow")
	}
}

func (s *recordingService) stop(i int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped[i] = true
}

// take returns the questions since its last call, and undoes stop.
func (s *recordingService) take() map[int][]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	questions := s.questions
	s.questions = map[int][]string{}
	clear(s.stopped)
	return questions
}

// TestAuthenticationService starts RabbitMQ and then Warren from one rabbitmq.conf, and compares their
// questions to the service and their decisions.
func TestAuthenticationService(t *testing.T) {
	t.Parallel()
	for _, method := range []string{"get", "post"} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			compareQuestions(t, method)
		})
	}
}

func compareQuestions(t *testing.T, method string) {
	service := &recordingService{cases: serviceCases(method), questions: map[int][]string{}, stopped: map[int]bool{}}
	server := httptest.NewServer(service)
	defer server.Close()
	ports, start := serviceSite(t, method, server.URL)
	version := ""
	observe := func(scripts string) (decisions []string, questions map[int][]string) {
		defer start(scripts)()
		b := newBroker(t, ports.amqp, ports.http)
		if version == "" {
			version = map[bool]string{true: "3", false: "4"}[b.isRabbitMQ3(t)]
		}
		b.put(t, `{}`, "vhosts", "other")
		decisions = make([]string, len(service.cases))
		var group errgroup.Group
		group.SetLimit(16) // both brokers delay some refusals for seconds
		group.Go(func() error {
			if conn, err := amqp.Dial("amqp://guest:wrong@" + ports.amqp); err == nil {
				return errors.Join(errors.New("a stored user logged in with a wrong password"), conn.Close())
			}
			return nil
		})
		for i, c := range service.cases {
			group.Go(func() error {
				t.Run(c.operation, func(t *testing.T) {
					user, guest := userOfCase(i), b.channel(t, "guest", "guest", "/")
					client := &serviceClient{ports, t, user, "p &=+é", "q-" + user, "x-" + user, guest, version == "3",
						func() { service.stop(i) }}
					if c.noPassword {
						client.password = ""
					}
					must(t, errorOf(guest.QueueDeclare(client.queue, true, false, false, false, nil)))
					must(t, guest.ExchangeDeclare(client.exchange, "topic", true, false, false, false, nil))
					decisions[i] = serviceOperations[c.operation](client)
				})
				return nil
			})
		}
		must(t, group.Wait())
		return decisions, service.take()
	}
	theirs, theirQuestions := observe(os.Getenv("RABBITMQ_SCRIPTS"))
	ours, ourQuestions := observe("")

	seen := map[int]bool{}
	differs := func(name, difference string) {
		i := slices.IndexFunc(serviceDifferences, func(d serviceDifference) bool { return d.covers(version, name, difference) })
		if seen[i] = true; i < 0 {
			t.Errorf("%s: %s", name, difference)
		}
	}
	onlyIn := func(name, broker string, asked, other []string) {
		for _, question := range slices.Compact(slices.Sorted(slices.Values(asked))) {
			if !slices.Contains(other, question) {
				differs(name, "only "+broker+" asks "+strings.Replace(question, " "+strings.ToUpper(method), "", 1))
			}
		}
	}
	onlyIn("stored user", "RabbitMQ", theirQuestions[-1], nil)
	onlyIn("stored user", "Warren", ourQuestions[-1], nil)
	for i, c := range service.cases {
		if c.url == "" && !c.noPassword && (ourQuestions[i] == nil || failedDecision.MatchString(ours[i])) {
			t.Errorf("%v: Warren decides %q after %d questions, although the service allows everything", c, ours[i], len(ourQuestions[i]))
		}
		if theirs[i] != ours[i] {
			differs(c.String(), fmt.Sprintf("RabbitMQ decides %s, Warren %s", theirs[i], ours[i]))
		}
		onlyIn(c.String(), "RabbitMQ", theirQuestions[i], ourQuestions[i])
		onlyIn(c.String(), "Warren", ourQuestions[i], theirQuestions[i])
	}
	for i, d := range serviceDifferences {
		if !seen[i] && cmp.Or(d.version, version) == version {
			t.Errorf("%q no longer has the difference %q; update the list and the manual", d.cases, d.difference)
		}
	}
}

var failedDecision = regexp.MustCompile(`refused|closed|ERROR|^(320|40[013]|5\d\d)$|200200(0[^0])`)

// serviceDifference is a known difference. Both patterns must match a whole text.
type serviceDifference struct {
	version           string // RabbitMQ's major version, or "" for all
	cases, difference string
}

func (d serviceDifference) covers(version, name, difference string) bool {
	matches := func(pattern, text string) bool { return regexp.MustCompile("^(?s:" + pattern + ")$").MatchString(text) }
	return cmp.Or(d.version, version) == version && matches(d.cases, name) && matches(d.difference, difference)
}

// serviceSite writes RabbitMQ's files. start runs the rabbitmq-server in a directory, or Warren for "".
func serviceSite(t *testing.T, method, service string) (_ servicePorts, start func(scripts string) (stop func())) {
	addresses, err := loopback.Addresses(6)
	must(t, err)
	ports, etc := servicePorts{addresses[0], addresses[1], addresses[2], addresses[3]}, t.TempDir()
	portOf := func(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }
	host, _, _ := net.SplitHostPort(ports.http)
	settings := fmt.Sprintf("listeners.tcp.1 = %s\nmanagement.tcp.ip = %s\nmanagement.tcp.port = %s\nmqtt.listeners.tcp.1 = %s\n"+
		"stomp.listeners.tcp.1 = %s\nauth_backends.1 = internal\nauth_backends.2 = http\nauth_http.http_method = %s\n",
		ports.amqp, host, portOf(ports.http), ports.mqtt, ports.stomp, method)
	for _, subject := range []string{"user", "vhost", "resource", "topic"} {
		settings += fmt.Sprintf("auth_http.%s_path = %s/%[1]s\n", subject, service)
	}
	const plugins = "[rabbitmq_management,rabbitmq_mqtt,rabbitmq_stomp,rabbitmq_amqp1_0,rabbitmq_auth_backend_http]."
	must(t, os.WriteFile(etc+"/rabbitmq.conf", []byte(settings), 0o600))
	must(t, os.WriteFile(etc+"/enabled_plugins", []byte(plugins), 0o600))
	must(t, os.Symlink(proctest.Binary(t), etc+"/rabbitmq-server"))

	env := []string{"detached=1", "RABBITMQ_NODENAME=rabbit@localhost", "RABBITMQ_LOGS=-", "RABBITMQ_DIST_PORT=" + portOf(addresses[4]),
		"ERL_EPMD_PORT=" + portOf(addresses[5]), "ERL_EPMD_ADDRESS=127.0.0.1", "ERL_AFLAGS=-kernel inet_dist_use_interface {127,0,0,1}",
		"RABBITMQ_CONFIG_FILE=" + etc + "/rabbitmq.conf", "RABBITMQ_ENABLED_PLUGINS_FILE=" + etc + "/enabled_plugins",
		"RABBITMQ_ADVANCED_CONFIG_FILE=" + etc + "/none", "RABBITMQ_CONF_ENV_FILE=" + etc + "/none", "RABBITMQ_CONFIG_FILES=" + etc + "/none"}
	epmd := &localcluster.Process{Name: "epmd", Path: "epmd", Dir: t.TempDir(), Env: env} // Erlang would start one that outlives the test
	must(t, epmd.Start())
	t.Cleanup(func() { _ = epmd.Kill() })
	return ports, func(scripts string) func() {
		dir := t.TempDir()
		p := &localcluster.Process{Name: "rabbitmq-server", Path: filepath.Join(cmp.Or(scripts, etc), "rabbitmq-server"), Dir: dir,
			Env: slices.Concat(env, []string{"HOME=" + dir, "RABBITMQ_MNESIA_BASE=" + dir, "RABBITMQ_LOG_BASE=" + dir})}
		stop := func() { _ = p.Kill() }
		t.Cleanup(stop)
		(&siteNode{t: t, process: p}).start()
		return stop
	}
}

// serviceDifferences is the source of "Differences from RabbitMQ" in docs/secure/http-auth.md.
var serviceDifferences = []serviceDifference{
	// Other questions.
	{"", `stored user`, `only RabbitMQ asks user password=wrong username=guest`},
	{"", `mqtt subscribe at 0`, `only RabbitMQ asks resource .* name=mqtt-subscription-id-USERqos0 .*`},
	{"", `mqtt subscribe at 0`, `only Warren asks resource .* name=mqtt-subscription-id-USERqos1 .*`},
	{"", `amqp dead letters(, topic .*)?`, `only Warren asks topic name=x-USER permission=write resource=topic routing_key=dead .*`},
	{"", `amqp dead letters, topic answers 200 "deny"`, `RabbitMQ decides ok, Warren 403`},
	{"", `mqtt unused will.*`, `only Warren asks (resource|topic) .*name=amq.topic permission=write .*`},
	{"", `mqtt unused will, .*`, `RabbitMQ decides 20020000, Warren 20020005`},
	{"", `amqp publish nowhere`, `only Warren asks topic name=missing .*`},
	{"3", `amqp publish copies`, `only Warren asks topic .* routing_key=copy .*`},
	{"", `http (get|publish)(,.*)?`, `only RabbitMQ asks vhost ip=unknown .*`},
	{"", `http vhosts`, `only (RabbitMQ asks vhost ip=|Warren asks vhost ip=127.0.0.1) .*`},
	{"3", `http .*`, `only RabbitMQ asks vhost ip=127.0.0.1 .* vhost=other`},

	// Another order of questions, which shows when one of them is denied.
	{"", `mqtt subscribe, topic answers 200 "deny"`, `only Warren asks resource .* permission=read resource=queue .*`},
	{"", `stomp subscribe, topic answers 200 "deny"`, `only Warren asks resource name=(amq.topic|stomp-subscription-ID) .*`},
	{"", `stomp subscribe, resource answers 200 "deny"`, `only RabbitMQ asks topic name=amq.topic permission=read .*`},

	// Other codes for a denial.
	{"", `mqtt login, vhost answers 200 "deny"`, `RabbitMQ decides 20020005, Warren 20020004`},
	{"", `http publish, \w+ answers 200 "deny"`, `RabbitMQ decides 400, Warren 401`},

	// Answers that RabbitMQ does not understand.
	{"", `amqp login, user answers 200 "allow\\n"`, `only (RabbitMQ asks vhost \S+ tags=\n|Warren asks vhost \S+ tags=) .*`},
	{"", `http login, user answers 200 "allow( monitoring\\n|\\tmanagement)"`, `RabbitMQ decides 401, Warren 200 m\w+`},
	{"", `amqp login, vhost answers 200 "allow management"`, `RabbitMQ decides closed, Warren ok`},
	{"", `amqp login, vhost answers 200 "deny because"`, `RabbitMQ decides closed, Warren 530`},
	{"", `amqp consume, resource answers 200 "allow(\\n| management)"`, `RabbitMQ decides 541, Warren ok`},
	{"", `amqp consume, resource answers 200 "deny because"`, `RabbitMQ decides 541, Warren 403`},

	// Answers that Warren takes for an outage.
	{"", `amqp login, user answers 200 "allowed"`, `RabbitMQ decides ok, Warren 320`},
	{"", `amqp login, user answers 200 "allowed"`, `only RabbitMQ asks vhost \S+ tags=ed .*`},
	{"", `amqp \w+, \w+ answers ((404|405|500) "allow"|200 "(yes)?")`, `RabbitMQ decides (403|541|closed), Warren 320`},
}
