package brokertest_test

import (
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/brokertest"
)

// publish adds a confirmed message to the queue "q", and checks how many it held before.
func publish(t *testing.T, b *brokertest.Broker, wantBefore int) {
	t.Helper()
	conn, err := amqp.Dial(b.AMQPURL())
	check(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(t, err)
	q, err := ch.QueueDeclare("q", true, false, false, false, nil)
	check(t, err)
	if q.Messages != wantBefore {
		t.Errorf("the queue has %d messages, want %d", q.Messages, wantBefore)
	}
	check(t, ch.Confirm(false))
	confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
	check(t, err)
	if !confirm.Wait() {
		t.Fatal("the message was not confirmed")
	}
}

func TestRestartKeepsDataAndAddresses(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	publish(t, b, 0)
	conn, err := amqp.Dial(b.AMQPURL())
	check(t, err)
	disconnected := conn.NotifyClose(make(chan *amqp.Error, 1))
	check(t, b.Restart())
	<-disconnected
	publish(t, b, 1)

	check(t, b.Stop())
	check(t, b.Stop())
	if c, err := net.Dial("tcp", b.NativeAddr()); err == nil {
		c.Close()
		t.Error("a stopped broker accepted a connection")
	}
	check(t, b.Restart())
	expectStatus(t, b.HTTPURL()+"/healthz/ready", http.StatusOK)
	publish(t, b, 2)

	check(t, b.Close())
	if b.Restart() == nil {
		t.Error("a closed broker restarted")
	}
}

func TestTransferChangesTheLeader(t *testing.T) {
	t.Parallel()
	c := brokertest.StartCluster(t)
	for i, b := range c.Nodes() {
		previous, err := c.Leader()
		check(t, err)
		leader, err := c.TransferLeader()
		check(t, err)
		if leader == previous {
			t.Errorf("transfer %d did not change the leader", i)
		}
		publish(t, b, i)
	}
}

func TestClusterSurvivesStoppedNodes(t *testing.T) {
	t.Parallel()
	c := brokertest.StartCluster(t)
	first, err := c.Leader()
	check(t, err)
	publish(t, first, 0)
	check(t, first.Stop())
	second, err := c.TransferLeader()
	check(t, err)
	publish(t, second, 1)

	check(t, second.Stop())
	if _, err := c.Leader(); err == nil {
		t.Error("one node of three has a leader")
	}
	for _, b := range c.Nodes() {
		check(t, b.Stop())
	}
	for _, b := range c.Nodes() {
		check(t, b.Restart())
	}
	publish(t, first, 2)
}

func TestConcurrentCallsLeaveNoFiles(t *testing.T) {
	dir := t.TempDir()
	setTempDir(t, dir)
	c := brokertest.StartCluster(t)
	errs := make([]error, 4)
	var calls sync.WaitGroup
	for i, b := range c.Nodes() {
		calls.Go(func() { errs[i] = b.Restart() })
	}
	calls.Go(func() { _, errs[3] = c.TransferLeader() })
	calls.Wait()
	check(t, errors.Join(errs...))
	check(t, c.Nodes()[0].Stop())
	check(t, c.Close())
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
