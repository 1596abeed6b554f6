package streamclients

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/ha"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"

	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// The client for JavaScript watches only one of its connections, so all must be on the same node. The
// balancer chooses the first node that is up, which is therefore the one to drain.
func TestClientsWithDefaultSettingsReconnectBehindHAProxy(t *testing.T) {
	nodes, balancer := startBehindHAProxy(t, "first")
	var env *stream.Environment
	waiting.Eventually(t, func() (err error) {
		env, err = stream.NewEnvironment(stream.NewEnvironmentOptions().SetUri("rabbitmq-stream://guest:guest@" + balancer + "/"))
		return err
	})
	t.Cleanup(func() { _ = env.Close() })
	must(t, errors.Join(env.DeclareStream("go", nil), env.DeclareStream("js", nil)))
	tallies := []*tally{startGoClient(t, env, "go"), startJSClient(t, balancer, "js")}
	awaitProgress := func(event string) {
		t.Helper()
		for _, c := range tallies {
			c.awaitProgress(t, event)
		}
	}
	awaitProgress("the start")

	for _, p := range nodes.Processes() {
		localcluster.Stop(p)
		awaitProgress("the stop of " + p.Name)
		restart(t, nodes, p)
	}

	change := func(verb string) {
		output(t, proctest.Binary(t), "cluster", verb, nodes.Processes()[0].Name, "--http", nodes.HTTP()[0], "--timeout", "1m")
	}
	change("drain")
	awaitProgress("the drain")
	change("revive")

	api := proctest.API(t, waiting.Timeout, nodes.HTTP()...)
	must(t, api.Change(t.Context(), http.MethodDelete, adminapi.Path("connections", "username", "guest"), nil, nil))
	awaitProgress("an operator's close")
}

// tally follows the numbered messages of one client, which publishes them and reads them back.
type tally struct {
	name                string
	mu                  sync.Mutex
	sent                int
	confirmed, received map[int]bool
	ended               error // why the client has stopped for good
}

func newTally(name string) *tally {
	return &tally{name: name, confirmed: map[int]bool{}, received: map[int]bool{}}
}

// publish calls send with rising numbers, until it fails or ctx ends.
func (c *tally) publish(ctx context.Context, send func(number string) error) {
	tick := time.Tick(20 * time.Millisecond)
	for n := 1; ctx.Err() == nil; n++ {
		err := send(strconv.Itoa(n))
		c.mu.Lock()
		c.sent, c.ended = n, err
		c.mu.Unlock()
		if err != nil {
			return
		}
		<-tick
	}
}

func (c *tally) add(set map[int]bool, number string) {
	n, _ := strconv.Atoi(number) // the message is then missing
	c.mu.Lock()
	defer c.mu.Unlock()
	set[n] = true
}

// awaitProgress waits until a message that is yet to be sent has been confirmed and received, and until
// every confirmed message before it has been received.
func (c *tally) awaitProgress(t *testing.T, event string) {
	t.Helper()
	const margin = 25 // messages, which may still use a connection that is about to close
	c.mu.Lock()
	from := c.sent + margin
	c.mu.Unlock()
	var ended error
	err := waiting.Try(func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if ended = c.ended; ended != nil {
			return nil
		}
		for n := range c.sent + 1 {
			switch {
			case !c.confirmed[n]:
			case !c.received[n]:
				return fmt.Errorf("message %d was confirmed, but not received", n)
			case n > from:
				t.Logf("%s after %s: %d sent, %d confirmed, %d received", c.name, event, c.sent, len(c.confirmed), len(c.received))
				return nil
			}
		}
		return fmt.Errorf("no message after %d was confirmed", from)
	})
	if err = errors.Join(ended, err); err != nil {
		t.Fatalf("%s after %s: %v", c.name, event, err)
	}
}

func startGoClient(t *testing.T, env *stream.Environment, name string) *tally {
	c := newTally(name)
	consumer, err := ha.NewReliableConsumer(env, name, stream.NewConsumerOptions().SetOffset(stream.OffsetSpecification{}.First()),
		func(_ stream.ConsumerContext, m *amqp.Message) { c.add(c.received, string(m.GetData())) })
	must(t, err)
	producer, err := ha.NewReliableProducer(env, name, stream.NewProducerOptions(), func(statuses []*stream.ConfirmationStatus) {
		for _, status := range statuses {
			if status.IsConfirmed() {
				c.add(c.confirmed, string(status.GetMessage().GetData()[0]))
			}
		}
	})
	must(t, err)
	t.Cleanup(func() { _, _ = consumer.Close(), producer.Close() })
	go c.publish(t.Context(), func(number string) error { return producer.Send(amqp.NewMessage([]byte(number))) })
	return c
}

func startJSClient(t *testing.T, address, name string) *tally {
	host, port, err := net.SplitHostPort(address)
	must(t, err)
	command := exec.CommandContext(t.Context(), "node", "reconnect.mjs", host, port, name)
	command.Dir, command.Stderr = proctest.Env(t, "NODE_PROGRAMS"), t.Output()
	in, err := command.StdinPipe()
	must(t, err)
	out, err := command.StdoutPipe()
	must(t, err)
	must(t, command.Start())
	t.Cleanup(func() { _ = command.Wait() })
	c := newTally(name)
	go func() {
		sets := map[string]map[int]bool{"confirmed": c.confirmed, "received": c.received}
		for lines := bufio.NewScanner(out); lines.Scan(); {
			event, number, _ := strings.Cut(lines.Text(), " ")
			c.add(sets[event], number)
		}
	}()
	go c.publish(t.Context(), func(number string) error {
		if _, err := fmt.Fprintln(in, number); err != nil {
			return fmt.Errorf("the program has ended: %w", err)
		}
		return nil
	})
	return c
}
