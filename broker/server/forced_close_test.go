package server_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// One entry for all the queues would delay every other client. If the leader fails between two
// steps, the connection must not resume with some of its queues missing (rule 27).
func TestForcedCloseDeletesExclusiveQueuesInSteps(t *testing.T) {
	const channels, perChannel = 200, 50
	for _, failover := range []bool{false, true} {
		t.Run(fmt.Sprint("failover=", failover), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				nodes := testCluster{nodetest.Start(t, 3), t}
				nodes.AwaitFeatureLevel()
				leader, followers := nodes.Roles()
				conn := nodes.dial(followers[0])
				var all []*amqptest.Channel
				for number := range uint16(channels) {
					all = append(all, conn.Channel(number+1))
				}
				for i := range channels * perChannel {
					all[i%channels].Send(&amqp091.QueueDeclare{Queue: fmt.Sprint(i), Exclusive: true, NoWait: true})
				}
				queues := func() int { return int(leader.Machine().Totals().Queues) }
				nodes.Await("the declarations", func() bool { return queues() == channels*perChannel })

				operator, err := leader.Broker().Operate(broker.Client{}, "/")
				succeed(t, err)
				defer operator.Close()
				nodes.Net.Delay(20 * time.Millisecond) // makes each step outlast a poll
				closed := make(chan error, 1)
				go func() { closed <- operator.CloseConnectionsOf("guest", "by the test") }()
				nodes.Await("the first deletion", func() bool { return queues() < channels*perChannel })
				if queues() == 0 {
					t.Fatal("the queues were deleted at once")
				}
				if failover {
					leader.Kill()
				}
				if err := <-closed; (err != nil) != failover {
					t.Errorf("closing the connection returned %v", err)
				}
				if code := conn.ExpectEnd(); code != amqp091.ConnectionForced {
					t.Errorf("got close code %d, want CONNECTION_FORCED", code)
				}
				leader = nodes.Leader()
				nodes.Await("the cleanup", func() bool { return queues()+len(leader.Machine().SessionRecords()) == 0 })
			})
		})
	}
}
