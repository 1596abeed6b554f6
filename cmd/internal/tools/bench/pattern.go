package bench

import (
	"errors"
	"slices"
)

// Pattern names an operation that AMQP 0-9-1 clients repeat, waiting for each answer.
type Pattern string

// Idle is the pattern without clients.
const Idle Pattern = "idle"

// steps defines a pattern. Only operate is measured, and only it is required.
type steps struct {
	prepare, operate, verify func(*waiter) error
	// growth is the number of messages by which an operation lengthens the run's queue.
	growth int
}

var patterns = map[Pattern]steps{
	"confirm":                {prepare: (*waiter).selectConfirms, operate: (*waiter).confirm, growth: 1},
	"redeclare":              {prepare: (*waiter).selectConfirms, operate: (*waiter).redeclare, growth: 1},
	"channel-per-message":    {operate: (*waiter).publishOnNewChannel, growth: 1},
	"connection-per-message": {operate: (*waiter).publishOnNewConnection, growth: 1},
	"commit":                 {prepare: (*waiter).selectTransactions, operate: (*waiter).commit, growth: 1},
	"get":                    {operate: (*waiter).get, growth: -1},
	"get-empty":              {operate: (*waiter).getEmpty},
	"request-reply":          {prepare: (*waiter).startResponder, operate: (*waiter).request},
	"temporary-queue":        {operate: (*waiter).useTemporaryQueue, verify: (*waiter).awaitTemporaryQueueDeleted},
}

// Waiting lists the workloads whose clients start an operation as soon as the last one is answered.
var Waiting = []Workload{
	threeClients("confirm", "publish and await the confirm"),
	{"confirm-60", "publish and await the confirm, 60 clients", patternLoad("confirm", 60, 0)},
	threeClients("redeclare", "redeclare an exchange, a queue and a binding before each publish"),
	threeClients("channel-per-message", "open a channel for each publish"),
	threeClients("connection-per-message", "connect and redeclare a queue for each publish"),
	threeClients("commit", "publish and commit"),
	threeClients("get", "get and acknowledge"),
	threeClients("get-empty", "get from an empty queue"),
	threeClients("request-reply", "send a transient request and await the reply"),
	threeClients("temporary-queue", "declare, bind, consume and cancel a temporary queue"),
}

// PatternWorkloads lists all workloads that have a Pattern.
var PatternWorkloads = slices.Concat(Waiting, []Workload{
	{"random-arrivals", "60 independent publishers, 500 messages/s in total", patternLoad("confirm", 60, 500)},
	{"idle", "CPU use without clients", patternLoad(Idle, 1, 0)},
})

func threeClients(p Pattern, about string) Workload {
	return Workload{string(p), about, patternLoad(p, 3, 0)}
}

func patternLoad(p Pattern, clients int, rate float64) Load {
	return Load{Pattern: p, Publishers: clients, Rate: rate, Size: 512, Window: 1, Prefetch: 1, Queues: 1}
}

func (o *Options) checkPattern() error {
	switch {
	case o.Pattern == "":
	case o.Queue != "" || o.Queues != 1 || o.Consumers != 0 || o.Window != 1 || o.Prefetch != 1:
		return errors.New("this workload does not support --queue, --queues, --consumers, --window or --prefetch")
	case o.Pattern == Idle && o.Cluster == nil:
		return errors.New("this workload measures the nodes' processes, so it requires a local cluster (--local 3)")
	}
	return nil
}
