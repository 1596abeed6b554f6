package redrive

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

func TestDryRun(t *testing.T) {
	var entry fsm.Batch
	entry.Begin(1, 0, 1, 0)
	entry.Append(fsm.PutQueue{Vhost: 1, Name: "q"})
	entry.Append(fsm.PutQueue{Vhost: 1, Name: "to"})
	entry.Append(fsm.PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "to"})
	entry.Append(&fsm.Publish{Vhost: 1, RoutingKey: "q"})
	machine, id := fsm.New(fsm.Options{}), auth.Embedded("ada")
	_, err := machine.Apply(1, 1, entry.Finish())
	user, _ := auth.NewDirectory(auth.Settings{}).Resolve(id)
	checker := permit.New(&permit.Env{Machine: machine}, permit.Client{Vhost: fsm.VhostInfo{Number: 1}})
	if err := cmp.Or(err, checker.Grant(id, user)); err != nil {
		t.Fatal(err)
	}
	// A fanout exchange would route this key, but no AMQP client could then receive the message.
	overlong := strings.Repeat("k", fsm.MaxNameBytes+1)
	for want, m := range map[string]Move{
		"256 bytes is longer than 255": {Target: TargetExchange, To: "amq.fanout", Key: overlong},
		"Moved:1":                      {Target: TargetExchange, To: "amq.fanout", Key: overlong[1:]},
		"Kept:1":                       {Target: TargetExchange, To: "amq.direct"},
		"its origin is unknown":        {Target: TargetFirstQueue},
	} {
		m.Queue, m.DryRun = "q", true
		step := Step{Move: m, Machine: machine, Permit: checker, Barrier: context.Context.Err,
			Reader: &browse.Reader{Machine: machine, Outgoing: connio.NewBudget(1 << 20)},
			FindSource: func(_ context.Context, name string) (fsm.QueueInfo, *dispatch.Dispatcher, error) {
				q, _ := machine.Queue(1, name)
				return q, dispatch.New(&dispatch.Env{Machine: machine, LeaseValid: func() bool { return false }}, q), nil
			}}
		moved, err := step.Run(t.Context())
		if got := fmt.Sprintf("%+v, %v", moved, err); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
