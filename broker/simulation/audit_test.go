package simulation

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

// Rule 15: a leader whose state differs from the majority's must step down. The state hashes that
// it writes to the log always match its own state, so it has to ask the followers for their hashes.
func TestRule15ALeaderInTheMinorityStepsDown(t *testing.T) {
	withMessages(t, func(ctx context.Context, c *Cluster, _ *client.Connection, ch *client.Channel) {
		wrong, index := c.Leader(), uint64(0)
		if !await(time.Minute, func() bool {
			synctest.Wait() // the nodes stay idle until virtual time advances
			index, _ = c.Server(0).Machine().Hash()
			second, _ := c.Server(1).Machine().Hash()
			third, _ := c.Server(2).Machine().Hash()
			return second == index && third == index
		}) {
			t.Fatal("the followers did not catch up")
		}
		for i := range Nodes {
			// Apply an entry on the followers that the leader never sees.
			if m := c.Server(i).Machine(); i != wrong {
				term := c.Server(wrong).Node().Leadership().Term
				var b fsm.Batch
				b.Begin(term, 0, time.Now().UnixMilli(), 0)
				b.Append(&fsm.PutQueue{Vhost: 1, Name: "more", Durable: true})
				if _, err := m.Apply(index+1, term, b.Finish()); err != nil {
					t.Fatal(err)
				}
			}
		}
		for range 2 {
			if _, err := ch.Publish(ctx, "", "q", client.Message{}); err != nil {
				t.Fatal(err)
			}
		}
		if !await(time.Minute, func() bool {
			_, has := c.Server(wrong).Machine().Queue(1, "more")
			leader := c.Leader()
			return has && leader >= 0 && leader != wrong
		}) {
			t.Error("the diverged node is still the leader, or was not repaired")
		}
	})
}
