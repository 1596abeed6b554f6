package migrate

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

func TestMessagesKeepTheirRouteAndOrder(t *testing.T) {
	from, to, o := startPair(t)
	const vhost, count = "a/b ü+%", 50
	names := []string{"plain", "a/b?c#d%2F e", "..", "\x1b[2J", strings.Repeat("é", 127)}
	from.put(`{}`, "vhosts", vhost)
	ch := from.channel(vhost)
	must(t, ch.ExchangeDeclare("all", "fanout", true, false, false, false, nil))
	for i, name := range names {
		_, err := ch.QueueDeclare(name, true, i == 0, false, false, nil) // the first is auto-delete
		must(t, err)
		must(t, ch.QueueBind(name, "", "all", false, nil))
	}
	publish(t, ch, "all", "key", count, amqp.Table{"small": int16(7)})

	m, observer := prepare(t, o), new(recorder)
	if m.Plan.Messages != int64(count*len(names)) || to.get("vhosts", vhost) != nil {
		t.Fatalf("the plan is wrong, or has changed Warren: %+v", m.Plan)
	}
	result, err := m.Run(t.Context(), observer)
	must(t, err)
	if !result.Complete || result.Moved != m.Plan.Messages || observer.maxActive != o.Parallel || len(to.shovels()) > 0 {
		t.Fatalf("got %+v with %d shovels at a time, and %d left", result, observer.maxActive, len(to.shovels()))
	}
	moved := to.channel(vhost)
	for _, name := range names {
		if q, err := ch.QueueDeclarePassive(name, false, false, false, false, nil); err != nil || q.Messages != 0 {
			t.Fatalf("at the source: %+v, %v", q, err)
		}
		if q, err := moved.QueueDeclarePassive(name, false, false, false, false, nil); err != nil || q.Messages != count {
			t.Fatalf("in Warren: %+v, %v", q, err)
		}
		for i := range count {
			d, _, err := moved.Get(name, true)
			if err != nil || d.MessageId != strconv.Itoa(i) || d.Exchange != "all" || d.RoutingKey != "key" ||
				len(d.Headers) != 1 || d.Headers["small"] != int16(7) {
				t.Fatalf("message %d of %q: %+v, %v", i, name, d, err)
			}
		}
	}
}

func TestMessagesThatCannotMoveStayAndAreExplained(t *testing.T) {
	from, to, o := startPair(t)
	for _, overflow := range []string{"drop-head", "reject-publish"} {
		from.fill(overflow, 5, nil)
		to.fill(overflow, 1, amqp.Table{"x-max-length": int32(3), "x-overflow": overflow})
	}
	from.fill("ttl", 2, nil)
	to.fill("ttl", 0, amqp.Table{"x-message-ttl": int32(1)})
	from.fill("expiring", 2, amqp.Table{"x-expires": int32(300_000)})
	from.fill("held", 3, nil)
	from.fill("single", 3, amqp.Table{"x-single-active-consumer": true})
	ch := from.channel("/")
	_, _, err := ch.Get("held", false)
	must(t, err)
	must(t, ch.Qos(1, 0, false))
	deliveries, err := ch.Consume("single", "", false, false, false, false, nil)
	must(t, err)
	<-deliveries
	_, err = ch.QueueDeclare("private", false, false, true, false, nil)
	must(t, err)
	publish(t, ch, "", "private", 4, nil)
	must(t, ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}))
	publish(t, ch, "later", "", 1, amqp.Table{"x-delay": int32(3_600_000)})

	plan, result := migrate(t, o)
	wantFinding(t, plan.Skipped, "Exclusive", `"private"`)
	wantFinding(t, plan.Skipped, "Delayed", `"later"`)
	wantFinding(t, plan.Differences, "other properties", `"ttl"`)
	wantFinding(t, plan.Differences, "single active consumer", `"single"`)
	for _, overflow := range []string{"drop-head", "reject-publish"} {
		wantLeft(t, result, overflow, 3, "is full")
		if got := to.messages(overflow); got != 3 {
			t.Errorf("%s has %d messages in Warren, want 3", overflow, got)
		}
	}
	wantLeft(t, result, "ttl", 2, "shorter TTL")
	wantLeft(t, result, "expiring", 2, "would delete")
	wantLeft(t, result, "held", 1, "unacknowledged")
	wantLeft(t, result, "single", 3, "single active consumer")
	if result.Complete || result.Left != 15 || result.Excluded != 4 || len(to.shovels()) > 0 {
		t.Errorf("got %+v", result)
	}
}

func TestScheduledMessagesAreReportedAsLeft(t *testing.T) {
	from, _, o := startPair(t)
	from.put(`{"pattern": "jobs", "definition": {"deliver-at-header": "eta"}}`, "policies", "/", "due")
	from.fill("jobs", 1, nil)
	publish(t, from.channel("/"), "", "jobs", 2, amqp.Table{"eta": time.Now().Add(24 * time.Hour).UnixMilli()})

	plan, result := migrate(t, o)
	wantFinding(t, plan.Skipped, "Delayed", `queue "jobs"`)
	if want := (Delayed{Vhost: "/", Queue: "jobs", Messages: 2}); result.Complete || len(result.Delayed) != 1 || result.Delayed[0] != want {
		t.Errorf("got %+v, want it incomplete because of %+v", result, want)
	}
}

func TestFollowUntilInterrupted(t *testing.T) {
	from, to, o := startPair(t)
	o.Follow, o.Parallel = true, 1
	from.fill("old", 3, nil)
	from.fill("expiring", 1, amqp.Table{"x-expires": int32(300_000)})
	from.put(userBody("p", ""), "users", "unwanted")
	m, observer := prepare(t, o), new(recorder)
	ctx, interrupt := context.WithCancel(t.Context())
	var result *Result
	var err error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		result, err = m.Run(ctx, observer)
	}()
	defer func() { interrupt(); <-ended }()

	await(t, "the backlog", func() bool { return to.messages("old") == 3 && observer.noticed("would delete") })
	must(t, to.api.Do(ctx, "DELETE", "/api/users/unwanted", nil, nil))
	deliveries, consumeErr := to.channel("/").Consume("expiring", "", true, false, false, false, nil)
	must(t, consumeErr)
	<-deliveries
	from.fill("new", 2, nil)
	from.fill("old", 4, nil)
	await(t, "new messages", func() bool { return to.messages("old") == 7 && to.messages("new") == 2 })
	interrupt()
	<-ended
	if err != nil || !result.Complete || !result.Interrupted || result.Moved != 10 || len(to.shovels()) > 0 {
		t.Errorf("got %+v, %v", result, err)
	}
	if to.get("users", "unwanted") != nil {
		t.Error("a user that was deleted in Warren has been copied again")
	}
}

func TestInterruptRemovesTheShovels(t *testing.T) {
	from, to, o := startPair(t)
	from.fill("jobs", 20, nil)
	// The shovel waits for this queue, whose consumer never acknowledges.
	to.fill("jobs", 0, amqp.Table{"x-max-length": int32(4)})
	ch := to.channel("/")
	must(t, ch.Qos(1, 0, false))
	_, err := ch.Consume("jobs", "", false, false, false, false, nil)
	must(t, err)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	result, err := prepare(t, o).Run(ctx, &recorder{onProgress: func(p Progress) {
		if p.Moved >= 4 {
			interrupt()
		}
	}})
	must(t, err)
	if left := from.messages("jobs"); result.Complete || !result.Interrupted || len(to.shovels()) > 0 ||
		left == 0 || left+to.messages("jobs") != 20 {
		t.Errorf("got %+v, with %d messages at the source and %d in Warren", result, left, to.messages("jobs"))
	}
}

func TestShovelsOfAKilledRunAreTakenOver(t *testing.T) {
	from, to, o := startPair(t)
	from.fill("jobs", 100, nil)
	to.fill("jobs", 0, nil)
	killed := shovels{api: to.api, from: prepare(t, o).route.shovels, window: o.Window}
	for _, name := range []string{"jobs", "deleted since"} {
		must(t, killed.start(t.Context(), &queue{queueID: queueID{"/", name}}))
	}
	plan, result := migrate(t, o)
	wantFinding(t, plan.Differences, "earlier run", shovelPrefix+"jobs-")
	if !result.Complete || to.messages("jobs") != 100 || len(to.shovels()) > 0 {
		t.Errorf("got %+v, %d messages and the shovels %v", result, to.messages("jobs"), to.shovels())
	}
}

func TestMessagesOfARemovedShovelAreCounted(t *testing.T) {
	from, to, o := startPair(t)
	from.fill("jobs", 1, nil)
	to.fill("jobs", 1, amqp.Table{"x-max-length": int32(1)})
	o.From = intercept(t, o.From, func(r *http.Request) { // the source has no statistics
		if strings.HasSuffix(r.URL.Path, "/queues") {
			r.URL.RawQuery = "columns=vhost,name,type,durable,auto_delete,exclusive,arguments"
		}
	})
	m := prepare(t, o)
	killed := shovels{api: to.api, from: m.route.shovels, window: o.Window}
	id := queueID{"/", "jobs"}
	must(t, killed.start(t.Context(), &queue{queueID: id}))
	await(t, "the shovel to hold every message", func() bool {
		statuses, err := killed.statuses(t.Context())
		return err == nil && statuses[shovelFor(id)].Pending == 1
	})
	result, err := m.Run(t.Context(), new(recorder))
	must(t, err)
	wantLeft(t, result, "jobs", 1, "is full")
	if result.Complete {
		t.Errorf("got %+v", result)
	}
}

func TestMessageThatBecomesDueAtTheEndIsNotMissed(t *testing.T) {
	from, to, o := startPair(t)
	from.fill("jobs", 0, nil)
	var due atomic.Bool
	o.From = intercept(t, o.From, func(r *http.Request) {
		if strings.Contains(r.URL.RawQuery, "messages_delayed") && due.Swap(false) {
			if err := from.api.Do(r.Context(), http.MethodPost, "/api/exchanges/%2F/amq.default/publish",
				[]byte(`{"routing_key":"jobs","properties":{},"payload":"","payload_encoding":"string"}`), nil); err != nil {
				t.Error(err)
			}
		}
	})
	m := prepare(t, o)
	due.Store(true)
	result, err := m.Run(t.Context(), new(recorder))
	must(t, err)
	if !result.Complete || from.messages("jobs") != 0 || to.messages("jobs") != 1 {
		t.Errorf("got %+v, with %d messages at the source", result, from.messages("jobs"))
	}
}

// intercept returns the URL of a proxy that passes each request to before, and then to target.
func intercept(t *testing.T, target *url.URL, before func(*http.Request)) *url.URL {
	transport := new(http.Transport)
	proxy := httptest.NewServer(&httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		before(r.Out)
	}})
	t.Cleanup(func() { proxy.Close(); transport.CloseIdleConnections() })
	return &url.URL{Scheme: "http", User: target.User, Host: proxy.Listener.Addr().String()}
}

func TestRefusalsChangeNothing(t *testing.T) {
	from, to, o := startPair(t)
	from.fill("jobs", 1, nil)
	from.put(userBody("hunter2", "administrator"), "users", "outsider")
	from.put(userBody("hunter2", "administrator"), "users", "writer")
	from.put(`{"configure": ".*", "write": ".*", "read": "^other"}`, "permissions", "/", "writer")
	from.put(userBody("hunter2", "monitoring"), "users", "watcher")
	from.put(userBody("hunter2", "administrator"), "users", "limited")
	from.put(`{"configure": ".*", "write": ".*", "read": ".*"}`, "permissions", "/", "limited")
	from.put(`{"value": 0}`, "user-limits", "limited", "max-connections")
	from.put(`{}`, "vhosts", "shop")
	as := func(login string, n *node) string { return strings.Replace(n.HTTPURL(), "//", "//"+login+"@", 1) }
	for _, c := range []struct{ from, amqp, vhost, want string }{
		{from: as("guest:guest", to), want: "same cluster"},
		{from: as("guest:guest", from), amqp: to.AMQPURL(), want: "not the source"},
		{from: as("guest:guest", from), vhost: "missing", want: `no vhost "missing"; its vhosts are ["/" "shop"]`},
		{from: as("guest:guest", from), vhost: "/shop", want: `no vhost "/shop"; did you mean "shop"?`},
		{from: as("guest:guest", from), vhost: "%2F", want: `did you mean "/"?`},
		{from: as("guest:hunter2", from), want: "the user name or password was refused"},
		{from: as("limited:hunter2", from), want: "connection limit"},
		{from: as("guest:guest", from) + "/prefix", want: "not a management API"},
		{from: as("outsider:hunter2", from), want: `may not read all queues of the vhosts ["/"]`},
		{from: as("writer:hunter2", from), want: "may not read"},
		{from: as("watcher:hunter2", from), want: "tag administrator"},
		{from: as("guest:hunter2", from), want: "WARREN_FROM_PASSWORD"},
	} {
		o := o
		o.From, _ = ParseManagementURL(c.from)
		o.AMQP, _ = ParseAMQPURL(c.amqp)
		o.Vhosts = strings.Fields(c.vhost)
		_, err := Prepare(t.Context(), o)
		wantError(t, err, c.want)
		if strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("the password is in %v", err)
		}
	}
	if from.messages("jobs") != 1 || to.messages("jobs") != -1 {
		t.Error("a refused migration changed a broker")
	}
}

// RabbitMQ 4.2.6 and 4.3.0 refuse a passive declare without the configure permission.
func TestMissingConfigurePermissionIsNamed(t *testing.T) {
	q := &queue{queueID: queueID{"/", "jobs"}}
	for reason, want := range map[string]string{
		"configure access to queue 'jobs' in vhost '/' refused for user 'u'":        "needs the configure permission",
		"read access to queue 'configure access' in vhost '/' refused for user 'u'": "may not read",
	} {
		refused := depth{denied: true, refusal: "the source refused to count the queue: ACCESS_REFUSED - " + reason}
		wantError(t, checkAccess("u", nil, []*queue{q}, map[queueID]depth{q.queueID: refused}), want)
	}
}

func TestDeniedVhostIsRecognizedWhateverItsName(t *testing.T) {
	for reason, want := range map[string]bool{
		"access to vhost '/' refused for user 'u'":                                  true,
		"access to vhost 'connection limit' refused for user 'u'":                   true,
		"access to vhost '/' refused for user 'is reached'":                         true,
		"access to vhost '/' refused for user 'u': connection limit (0) is reached": false,
		"connection refused for user 'u': user connection limit (0) is reached":     false,
		"vhost refused for user not found":                                          false,
	} {
		if got := deniesVhost(&amqp.Error{Code: amqp.NotAllowed, Reason: "NOT_ALLOWED - " + reason}); got != want {
			t.Errorf("%s: got %t, want %t", reason, got, want)
		}
	}
}

func TestRefusedPasswordIsNamed(t *testing.T) {
	for reason, want := range map[string]bool{"Not_Authorized": true, "HTTP status 401 Unauthorized": true,
		"Not management user": false, "User can only log in via localhost": false} {
		err := explainSource(&adminapi.Error{Status: http.StatusUnauthorized, Reason: reason})
		if strings.Contains(err.Error(), "password was refused") != want {
			t.Errorf("%s: %v", reason, err)
		}
	}
}

func TestMessagesOfExcludedQueuesMakeTheResultIncomplete(t *testing.T) {
	from, _, o := startPair(t)
	ch := from.channel("/")
	q, err := ch.QueueDeclare("", true, false, false, false, nil)
	must(t, err)
	if _, result := migrate(t, o); !result.Complete {
		t.Errorf("with an empty queue, got %+v", result)
	}
	publish(t, ch, "", q.Name, 40, nil)
	if _, result := migrate(t, o); result.Complete || result.Excluded != 40 {
		t.Errorf("got %+v", result)
	}
}
