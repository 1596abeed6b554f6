//go:build rabbitmq

package rabbitmq

import (
	"os"
	"path/filepath"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// stompPlugin is RabbitMQ's STOMP plugin, configured but not yet enabled.
type stompPlugin struct {
	address string
	env     []string // for RabbitMQ's commands
}

// testMigration moves the backlogs of durable subscribers. A subscriber finds its backlog only if both
// brokers derive the same queue name from its destination and ID.
func (p stompPlugin) testMigration(t *testing.T, rabbit *broker) {
	const vhost = "stomp"
	subscriptions := []struct{ destination, id, exchange, key string }{
		{"/topic/news", "d1", "amq.topic", "news"},
		{"/topic/grün.世界", "é-ж", "amq.topic", "grün.世界"},
		{"/topic/a%2Fb", "d1", "amq.topic", "a/b"},
		{"/exchange/amq.fanout", "d1", "amq.fanout", ""},
		{"/exchange/amq.direct/c%2Fd", "d1", "amq.direct", "c/d"},
	}
	run := func(path string, args ...string) string {
		process := &localcluster.Process{Name: path, Path: path, Args: args, Env: p.env, Dir: t.TempDir()}
		must(t, process.Start())
		return finish(t, process, 0)
	}
	publish := func(b *broker, body string) {
		ch := b.channel(t, "guest", "guest", vhost)
		must(t, ch.Confirm(false))
		for _, s := range subscriptions {
			c, err := ch.PublishWithDeferredConfirm(s.exchange, s.key, false, false, amqp.Publishing{Body: []byte(body + s.destination)})
			if err != nil || !c.Wait() {
				t.Fatalf("the message to %s was refused (%v)", s.destination, err)
			}
		}
	}
	subscriber, err := filepath.Abs("testdata/subscriber.py")
	must(t, err)

	run(filepath.Join(os.Getenv("RABBITMQ_SCRIPTS"), "rabbitmq-plugins"), "enable", "--online", "rabbitmq_stomp")
	rabbit.put(t, `{}`, "vhosts", vhost)
	for _, s := range subscriptions {
		run("python3", subscriber, p.address, vhost, s.destination, s.id)
	}
	var queues []struct{ Name string }
	must(t, rabbit.api.Get(t.Context(), adminapi.Path("queues", vhost), &queues))
	ch := rabbit.channel(t, "guest", "guest", vhost)
	for _, listed := range queues {
		await(t, "the subscriber to be offline", func() bool {
			q, err := ch.QueueDeclarePassive(listed.Name, true, false, false, false, nil)
			must(t, err)
			return q.Consumers == 0
		})
	}
	publish(rabbit, "1")
	publish(rabbit, "2")

	addresses, err := loopback.Addresses(1)
	must(t, err)
	w := startWarren(t, 1, "--stomp-addr", addresses[0])
	proctest.AwaitSTOMP(t, addresses[0])
	w.run(t, 0, "migrate", "--from", "http://guest:guest@"+rabbit.http, "--only-vhost", vhost, "--yes")
	publish(w.broker, "3") // needs the migrated binding
	for _, s := range subscriptions {
		want := "1" + s.destination + "\n2" + s.destination + "\n3" + s.destination + "\nlive\n"
		if got := run("python3", subscriber, addresses[0], vhost, s.destination, s.id, "live"); got != want {
			t.Errorf("the subscriber of %s received %q, want %q", s.destination, got, want)
		}
	}
}
