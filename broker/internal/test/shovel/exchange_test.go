package shovel_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	exchangeToOut = `"src-exchange":"amq.topic","src-exchange-key":"a.*","dest-queue":"out","reconnect-delay":0.1`
	leftQueue     = "the queue of a shovel may remain at its source"
)

// generatedQueues lists the queues that the site has named.
func (s *site) generatedQueues() (names []string) {
	var queues []struct{ Name string }
	if err := json.Unmarshal([]byte(s.api.Must("GET", "/api/queues", "").Body), &queues); err != nil {
		s.t.Fatal(err)
	}
	for _, q := range queues {
		if strings.HasPrefix(q.Name, "amq.gen-") {
			names = append(names, q.Name)
		}
	}
	return names
}

// publishNumbers returns once the site has stored the messages.
func (s *site) publishNumbers(key string, first, end int) {
	ch := s.channel()
	ch.Confirm()
	for _, body := range numbers(first, end) {
		ch.PutWith("amq.topic", key, body, amqp091.Properties{DeliveryMode: 2})
	}
	ch.Settled(1, uint64(end-first))
}

// startBlocked starts a shovel from an exchange, and gives it 20 messages that its destination refuses.
func (r *route) startBlocked() {
	declare(r.t, r.to, "out", amqp091.Map{"x-max-length": 0, "x-overflow": "reject-publish"})
	r.define(exchangeToOut, `"src-prefetch-count":5`)
	r.home.awaitStatus(status{State: "running"})
	r.source.publishNumbers("a.b", 0, 20)
	r.home.awaitStatus(status{State: "running", Flow: "flow"})
}

// expectArrivals waits for the numbers below end in the queue "out", and then for any others.
func expectArrivals(t *testing.T, ch *amqptest.Channel, end int) {
	t.Helper()
	advance(time.Minute)
	expectQueue(t, ch, "out", numbers(0, end))
}

func TestExchangeIsBoundWhenItsShovelIsSet(t *testing.T) {
	for name, set := range map[string]func(*route){
		"new":      func(r *route) { r.define(exchangeToOut) },
		"imported": func(r *route) { r.home.api.Must("POST", "/api/definitions", r.definitionsFile(exchangeToOut)) },
		"changed": func(r *route) {
			r.define(exchangeToOut, `"src-exchange-key":"old"`)
			r.home.awaitStatus(status{State: "running"})
			r.define(exchangeToOut)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onRoutes(t, []string{local, pull}, func(t *testing.T, r *route) {
				r.home.AwaitFeatureLevel()
				r.from.Confirm()
				set(r)
				r.from.Put("amq.topic", "a.b", "0")
				r.from.Settled(1, 1)
				expectArrivals(t, r.to, 1)
			})
		})
	}
}

func TestExchangeIsBoundWhileTheDestinationIsMissing(t *testing.T) {
	onRoutes(t, []string{local, push}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		r.define(exchangeToOut, `"dest-predeclared":true`)
		r.home.awaitStatus(status{State: "terminated", Reason: "destination"})
		r.source.publishNumbers("a.b", 0, 20)
		r.to.Queue("out")
		expectArrivals(t, r.to, 20)
	})
}

func TestSettingAShovelReportsThatItsExchangeIsNotBound(t *testing.T) {
	onRoutes(t, []string{local, pull}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		response := r.home.api.Must("PUT", parameterPath, definition(r.fromURI, r.toURI, exchangeToOut+`,"src-exchange":"typo"`))
		if got := response.Header.Get("Warning"); !strings.Contains(got, "misses") || !strings.Contains(got, "no exchange 'typo'") {
			t.Errorf("got the warning %q, want one that names the missing exchange", got)
		}
	})
}

func TestBacklogOfAnExchangeWaitsWhileTheSetterHasNoAccess(t *testing.T) {
	onRoutes(t, []string{local, pull}, func(t *testing.T, r *route) {
		home := r.home
		home.AwaitFeatureLevel()
		home.api.PutUser("ann", "policymaker")
		home.api.Permit("%2F", "ann", ".*", ".*", ".*")
		admin := home.api
		home.api = admin.As("ann")
		r.startBlocked()
		home.api = admin

		admin.Must("DELETE", "/api/users/ann", "")
		home.awaitStatus(setterDeleted)
		r.to.Call(&amqp091.QueueDelete{Queue: "out"})
		r.to.Queue("out")
		r.source.publishNumbers("a.b", 20, 40)
		expectArrivals(t, r.to, 0)

		r.define(exchangeToOut)
		expectArrivals(t, r.to, 40)
	})
}

func TestBacklogOfAnExchangeSurvivesInterruptions(t *testing.T) {
	for name, interrupt := range map[string]func(*site){
		"a leader change":     func(s *site) { s.crash(s.Leader()) },
		"a broken connection": (*site).cutLinks,
		"a restart":           func(s *site) { s.api.Must("DELETE", "/api/shovels/vhost/%2F/s/restart", "") },
	} {
		t.Run(name, func(t *testing.T) {
			onRoutes(t, []string{local, pull, migration}, func(t *testing.T, r *route) {
				r.startBlocked()
				interrupt(r.home)
				r.source.publishNumbers("a.b", 20, 40)
				r.home.awaitStatus(status{State: "running", Flow: "flow"})
				r.reconnect()
				r.to.Call(&amqp091.QueueDelete{Queue: "out"})
				advance(time.Minute)
				// A message that has lost its connection is forwarded, and then delivered again.
				if got := slices.Compact(r.to.Drain("out")); !slices.Equal(got, numbers(0, 40)) {
					t.Errorf("got the messages %q, want 0 to 39", got)
				}
				if queues := r.source.generatedQueues(); len(queues) != 1 {
					t.Errorf("the source has the queues %q, want one", queues)
				}
			})
		})
	}
}

// endings are the ways in which a shovel stops needing the queue for its exchange.
var endings = map[string]func(*route){
	"deleted":          func(r *route) { r.home.api.Must("DELETE", parameterPath, "") },
	"other queue":      func(r *route) { r.start() },
	"missing exchange": func(r *route) { r.define(exchangeToOut, `"src-exchange":"missing"`) },
}

func TestEmptyQueueOfAnExchangeEndsWithItsShovel(t *testing.T) {
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			onRoutes(t, []string{local, pull}, func(t *testing.T, r *route) {
				r.define(exchangeToOut)
				r.home.awaitStatus(status{State: "running"})
				queue := r.source.generatedQueues()[0]
				end(r)
				advance(time.Minute)
				if slices.Contains(r.source.generatedQueues(), queue) || r.home.log.Count(leftQueue) > 0 {
					t.Errorf("the queue remains, or is reported:\n%s", &r.home.log)
				}
			})
		})
	}
}

func TestQueueWithMessagesOutlivesItsShovelAndIsNamed(t *testing.T) {
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			onRoutes(t, []string{local, pull}, func(t *testing.T, r *route) {
				r.startBlocked()
				queue := r.source.generatedQueues()[0]
				end(r)
				r.home.Await("the warning", func() bool { return r.home.log.Count(leftQueue, queue, "holds 20") == 1 })
				advance(10 * time.Second)
				r.home.api.Expect("GET", "/v1/problems", "", 200, queue)
				if name == "deleted" {
					r.home.awaitStatus(status{State: "deleted", Reason: queue})
				}
				r.source.publishNumbers("a.b", 20, 40)
				expectQueue(t, r.from, queue, numbers(0, 20))
			})
		})
	}
}

func TestShovelKeepsItsBacklogWithAnotherKey(t *testing.T) {
	onRoutes(t, []string{local, pull}, func(t *testing.T, r *route) {
		r.startBlocked()
		r.define(exchangeToOut, `"src-exchange-key":"*.b"`)
		r.source.publishNumbers("a.b", 20, 40) // during the change
		r.home.awaitStatus(status{State: "running", Flow: "flow"})
		r.source.publishNumbers("a.old", 100, 105)
		r.source.publishNumbers("new.b", 40, 45)
		r.home.crash(r.home.Leader())
		r.reconnect()
		r.to.Call(&amqp091.QueueDelete{Queue: "out"})
		expectArrivals(t, r.to, 45)
		if queues := r.source.generatedQueues(); len(queues) != 1 {
			t.Errorf("the source has the queues %q, want one", queues)
		}
	})
}

func TestKeptQueueCollectsOnlyWhatTheNewLoginMayRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTenants(t)
		s.api.Permit("%2F", "ann", ".*", ".*", "amq.gen|amq.topic")
		ann := s.api.As("ann")
		ann.Must("PUT", parameterPath, definition("amqp://ann@", "amqp://", exchangeToOut))
		s.awaitStatus(status{State: "running"})
		ann.Must("PUT", parameterPath, definition("amqp://ann@", "amqp://", exchangeToOut+`,"src-exchange":"amq.fanout"`))
		s.awaitStatus(status{State: "terminated", Reason: "ACCESS_REFUSED"})
		if bindings := s.api.Must("GET", "/api/exchanges/%2F/amq.fanout/bindings/source", "").Body; strings.Contains(bindings, "amq.gen") {
			t.Errorf("the exchange has the bindings %s", bindings)
		}
	})
}

func TestShovelFollowsAnExchangeThatIsDeclaredAgain(t *testing.T) {
	onRoutes(t, []string{local, localPoll, pull, migration}, func(t *testing.T, r *route) {
		r.from.Exchange("events", "fanout")
		r.define(exchangeToOut, `"src-exchange":"events"`)
		r.home.awaitStatus(status{State: "running"})
		r.from.Call(&amqp091.ExchangeDelete{Exchange: "events"})
		r.from.Exchange("events", "fanout")
		advance(3 * time.Second)
		r.from.Put("events", "", "0")
		expectArrivals(t, r.to, 1)

		r.from.Call(&amqp091.ExchangeDelete{Exchange: "events"})
		r.home.awaitStatus(status{State: "terminated", Reason: "no exchange 'events'"})
	})
}

func TestUnreachableQueueOfADeletedShovelIsNamed(t *testing.T) {
	onRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		r.define(exchangeToOut)
		r.home.awaitStatus(status{State: "running"})
		queue := r.source.generatedQueues()[0]
		for _, n := range r.source.Nodes {
			n.Stop()
		}
		r.home.api.Must("DELETE", parameterPath, "")
		r.home.awaitStatus(status{State: "deleted", Reason: queue})
	})
}

func TestStoppedShovelRemovesItsQueueWhenItIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTenants(t)
		s.api.As("ann").Must("PUT", parameterPath, definition("amqp://ann@", "amqp://", exchangeToOut))
		s.awaitStatus(status{State: "running"})
		s.api.Must("DELETE", "/api/users/ann", "")
		s.Leader().Restart()
		s.awaitStatus(status{State: "terminated", Reason: "was deleted"})
		s.api.Must("DELETE", parameterPath, "")
		s.Await("the queue's deletion", func() bool { return len(s.generatedQueues()) == 0 })
	})
}

func TestFinishedShovelLeavesNoQueue(t *testing.T) {
	onRoutes(t, []string{local, pull}, func(t *testing.T, r *route) {
		r.startBlocked()
		r.define(exchangeToOut, `"src-delete-after":3`)
		r.to.Call(&amqp091.QueueDelete{Queue: "out"})
		r.home.awaitStatus(status{State: "finished", Forwarded: 3})
		if queues := r.source.generatedQueues(); len(queues) != 0 {
			t.Errorf("the source has the queues %q", queues)
		}
	})
}

func TestShovelReplacesTheDeletedQueueOfItsExchange(t *testing.T) {
	onRoutes(t, []string{local, pull}, func(t *testing.T, r *route) {
		r.source.api.Must("PUT", "/api/vhosts/%2F", `{"default_queue_type":"quorum"}`)
		r.define(exchangeToOut)
		r.home.awaitStatus(status{State: "running"})
		queue := r.source.generatedQueues()[0]
		r.from.Call(&amqp091.QueueDelete{Queue: queue})
		advance(time.Second)
		r.home.awaitStatus(status{State: "running"})
		r.source.publishNumbers("a.b", 0, 5)
		expectArrivals(t, r.to, 5)
		if r.home.log.Count("level=WARN", "replaced the queue", queue) != 1 {
			t.Errorf("the log does not name the queue:\n%s", &r.home.log)
		}
	})
}

// restoreCopy returns a further site with a backup of home, which reaches the same source.
func (r *route) restoreCopy() *site {
	copied := newSite(r.t)
	copied.AwaitFeatureLevel()
	if r.source != r.home {
		copied.linkTo(r.source)
	}
	copied.api.Must("POST", "/api/restore", r.home.api.Must("GET", "/api/backup", "").Body)
	copied.api.Must("DELETE", "/api/link-hold", "")
	copied.awaitStatus(status{State: "running"})
	return copied
}

func TestRestoredCopyLeavesARemoteQueueToItsOwner(t *testing.T) {
	onRoutes(t, []string{pull}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		r.startBlocked()
		queue := r.source.generatedQueues()[0]
		copied := r.restoreCopy()
		ch := copied.channel()
		ch.Call(&amqp091.QueueDelete{Queue: "out"})
		ch.Queue("out")
		expectArrivals(t, ch, 0)
		if copied.log.Count("level=WARN", "another cluster", queue) != 1 {
			t.Errorf("the copy's log does not name the queue:\n%s", &copied.log)
		}
		copied.api.Must("DELETE", parameterPath, "")
		copied.awaitStatus(status{State: "deleted"})

		r.source.publishNumbers("a.b", 20, 40)
		r.to.Call(&amqp091.QueueDelete{Queue: "out"})
		expectArrivals(t, r.to, 40)
	})
}

func TestRestoredCopyKeepsItsLocalQueue(t *testing.T) {
	onRoutes(t, []string{local}, func(t *testing.T, r *route) {
		r.home.AwaitFeatureLevel()
		r.startBlocked()
		ch := r.restoreCopy().channel()
		ch.Call(&amqp091.QueueDelete{Queue: "out"})
		expectArrivals(t, ch, 20)
	})
}
