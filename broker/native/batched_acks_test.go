package native_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster/clustertest"
)

// slowConn is a client connection on which each write takes one second.
type slowConn struct{ net.Conn }

func (l slowConn) Write(b []byte) (int, error) {
	time.Sleep(time.Second)
	return l.Conn.Write(b)
}

// The client batches acks into one frame while its writer is busy. An invalid ack in the batch,
// such as a duplicate, must fail without affecting the others.
func TestBatchedAcksHaveIndependentResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := clustertest.NewNetwork()
		node := startOn(t, broker.Config{Anonymous: "any"}, must[net.Listener](t)(network.Machine("n1").Listen("n1:5670")))
		node.options = []client.Option{client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := network.Machine("client").Dial(ctx, address)
			return slowConn{conn}, err
		})}
		_, ch := dial(t, node)
		declare(t, ch, client.Queue{Name: "q"})
		publish(t, ch, "q", "0", "1", "2", "3", "4", "5")
		s := must[*client.Consumer](t)(ch.Consume(testContext(t), "q", client.ConsumeOptions{}))
		var all []*client.Delivery
		for range 6 {
			all = append(all, next(t, s))
		}
		ok(t, all[1].Ack(testContext(t)))
		ok(t, all[4].Ack(testContext(t)))
		ok(t, all[5].AckAsync()) // keeps the client's writer busy, so that the next acks are batched
		synctest.Wait()
		outcomes := map[int]chan error{0: nil, 1: nil, 2: nil, 4: nil}
		for i := range outcomes {
			outcome := make(chan error, 1)
			outcomes[i] = outcome
			go func() { outcome <- all[i].Ack(context.Background()) }()
		}
		for i, outcome := range outcomes {
			if err := <-outcome; errors.Is(err, client.ErrPreconditionFailed) != (i == 1 || i == 4) {
				t.Errorf("ack of delivery %d: got unexpected result %v", i, err)
			}
		}
	})
}
