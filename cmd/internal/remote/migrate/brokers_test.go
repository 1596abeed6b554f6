package migrate

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker/brokertest"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// node is a broker in this process, used as guest.
type node struct {
	*brokertest.Broker
	t   *testing.T
	api *adminapi.Client
}

func startNode(t *testing.T) *node {
	n := &node{Broker: brokertest.Start(t), t: t}
	var err error
	n.api, err = adminapi.New(adminapi.Config{URLs: []string{n.HTTPURL()}, User: "guest", Password: "guest"})
	must(t, err)
	await(t, "the feature level that parameters need", func() bool {
		return n.api.Do(t.Context(), http.MethodPut, adminapi.Path("vhosts", "/"), []byte(`{"description": "x"}`), nil) == nil
	})
	return n
}

// startPair starts a source and a destination for a parallel test.
func startPair(t *testing.T) (from, to *node, o Options) {
	t.Parallel()
	from, to = startNode(t), startNode(t)
	address, err := ParseManagementURL(from.HTTPURL())
	must(t, err)
	address.User = url.UserPassword("guest", "guest")
	return from, to, Options{From: address, Warren: to.api, Window: 8, Parallel: 2, Timeout: time.Minute, Stall: time.Minute}
}

func (n *node) put(body string, path ...string) {
	n.t.Helper()
	must(n.t, n.api.Do(n.t.Context(), http.MethodPut, adminapi.Path(path...), []byte(body), nil))
}

// get returns an object, or nil if it does not exist.
func (n *node) get(path ...string) (o object) {
	n.t.Helper()
	if err := n.api.Get(n.t.Context(), adminapi.Path(path...), &o); adminapi.Status(err) != http.StatusNotFound {
		must(n.t, err)
	}
	return o
}

func (n *node) shovels() (list []object) {
	must(n.t, n.api.Get(n.t.Context(), adminapi.Path("parameters", "shovel"), &list))
	return list
}

func (n *node) channel(vhost string) *amqp.Channel {
	n.t.Helper()
	conn, err := amqp.DialConfig(n.AMQPURL(), amqp.Config{Vhost: vhost})
	must(n.t, err)
	n.t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	must(n.t, err)
	must(n.t, ch.Confirm(false))
	return ch
}

// fill declares a durable queue in the vhost "/", and publishes count numbered messages to it.
func (n *node) fill(queue string, count int, arguments amqp.Table) {
	n.t.Helper()
	ch := n.channel("/")
	_, err := ch.QueueDeclare(queue, true, false, false, false, arguments)
	must(n.t, err)
	publish(n.t, ch, "", queue, count, nil)
}

func publish(t *testing.T, ch *amqp.Channel, exchange, key string, count int, headers amqp.Table) {
	t.Helper()
	var confirms []*amqp.DeferredConfirmation
	for i := range count {
		c, err := ch.PublishWithDeferredConfirm(exchange, key, false, false,
			amqp.Publishing{MessageId: strconv.Itoa(i), Headers: headers, DeliveryMode: amqp.Persistent})
		must(t, err)
		confirms = append(confirms, c)
	}
	if slices.ContainsFunc(confirms, func(c *amqp.DeferredConfirmation) bool { return !c.Wait() }) {
		t.Fatalf("a message for %s was refused", key)
	}
}

// messages returns the length of a queue in the vhost "/", or -1 if it does not exist.
func (n *node) messages(queue string) int {
	count, err := strconv.Atoi(string(n.get("queues", "/", queue)["messages"]))
	if err != nil {
		return -1
	}
	return count
}

// recorder is an Observer that other goroutines may read.
type recorder struct {
	mu         sync.Mutex
	notices    string
	maxActive  int
	onProgress func(Progress)
}

func (r *recorder) Progress(p Progress) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.maxActive = max(r.maxActive, p.Active)
	if r.onProgress != nil {
		r.onProgress(p)
	}
}

func (r *recorder) Notice(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notices += text + "\n"
}

func (r *recorder) noticed(text string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Contains(r.notices, text)
}

func prepare(t *testing.T, o Options) *Migration {
	t.Helper()
	m, err := Prepare(t.Context(), o)
	must(t, err)
	t.Cleanup(m.Close)
	return m
}

func migrate(t *testing.T, o Options) (Plan, *Result) {
	t.Helper()
	m := prepare(t, o)
	result, err := m.Run(t.Context(), new(recorder))
	must(t, err)
	return m.Plan, result
}

// wantFinding checks that a finding contains some text and names an object.
func wantFinding(t *testing.T, list []Finding, text, object string) {
	t.Helper()
	if !slices.ContainsFunc(list, func(f Finding) bool {
		return strings.Contains(f.Text, text) && strings.Contains(strings.Join(f.Objects, "\n"), object)
	}) {
		t.Errorf("no finding with %q for %q in %q", text, object, list)
	}
}

func wantLeft(t *testing.T, r *Result, queue string, left int64, reason string) {
	t.Helper()
	if !slices.ContainsFunc(r.Queues, func(q QueueResult) bool {
		return q.Name == queue && q.Left == left && strings.Contains(q.Reason, reason)
	}) {
		t.Errorf("want %d messages left in %s because of %q, got %+v", left, queue, reason, r.Queues)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want %q", err, text)
	}
}

var must = proctest.Must

var await = proctest.Poller{Timeout: time.Minute, Interval: 20 * time.Millisecond}.Await

// userBody describes a user with a SHA-256 hash. A clear password would get a slow hash, which can
// exceed the request's time limit on a busy machine.
func userBody(password, tags string) string {
	const salt = "salt"
	sum := sha256.Sum256([]byte(salt + password))
	hash := base64.StdEncoding.EncodeToString(append([]byte(salt), sum[:]...))
	return fmt.Sprintf(`{"password_hash": %q, "tags": %q}`, hash, tags)
}
