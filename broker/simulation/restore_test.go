package simulation

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// faultReader runs a fault once the bytes before it have been read and proposed.
type faultReader func()

func (f faultReader) Read([]byte) (int, error) {
	time.Sleep(time.Second)
	f()
	return 0, io.EOF
}

func (c *Cluster) mustStartAll(t *testing.T) {
	for i := range Nodes {
		c.mustStart(t, i)
	}
}

// awaitServing returns the leader once it serves clients.
func (c *Cluster) awaitServing(t *testing.T) (leader int) {
	if !await(time.Minute, func() bool {
		leader = c.Leader()
		return leader >= 0 && c.Server(leader).Broker().Where().Serving && len(c.Server(leader).Node().Voters()) == Nodes
	}) {
		t.Fatal("no leader serves clients")
	}
	return leader
}

// Offsets in the stream of addStream, whose size limit fits 10 messages.
const streamFirst, streamCursor, streamNext = 20, 25, 30

func streamBody(offset int) string { return fmt.Sprintf("%1000d", offset) }

// addStream adds the stream "log", which retention has shortened, with the cursor "c".
func (c *Cluster) addStream(t *testing.T) {
	socket, err := c.DialAMQP(t.Context(), "c2", c.Leader())
	noError(t, err)
	conn := amqptest.On(t, socket)
	conn.Open(amqptest.Options{})
	defer conn.Close()
	ch := conn.Channel(1)
	ch.Declare(&amqp091.QueueDeclare{Queue: "log", Durable: true,
		Arguments: amqptest.Table(t, amqp091.Map{"x-queue-type": "stream", "x-max-length-bytes": 11_000})})
	for offset := range streamNext {
		conn.Fill("log", streamBody(offset))
	}
	ch.Qos(1, false)
	ch.ConsumeWith(&amqp091.BasicConsume{Queue: "log",
		Arguments: amqptest.Table(t, amqp091.Map{"x-stream-cursor": "c", "x-stream-offset": streamCursor})})
	ch.ExpectBodies(streamBody(streamCursor))
}

// hasStream reports whether a state has the messages and the cursor of addStream at their offsets.
func hasStream(m *fsm.Machine) bool {
	v, _ := m.Vhost("/")
	q, _ := m.Queue(v.Number, "log")
	cursor, _ := m.Cursor(q.Number, "c")
	read, err := m.ReadStream(q.Number, 1, streamNext, 1<<30, nil)
	return err == nil && cursor.Next == streamCursor+1 && len(read.Messages) == streamNext-streamFirst &&
		!slices.ContainsFunc(read.Messages, func(m fsm.Message) bool { return string(m.Body) != streamBody(int(m.Sequence)-1) })
}

// The fan-out takes several commands of a restore.
const fanOutMessages, fanOutBytes = 8, 64 << 10

var fanOutQueues = []string{"left", "right"}

// addFanOutAndShovel adds queues that share their bodies, and an idle shovel.
func (c *Cluster) addFanOutAndShovel(ctx context.Context, t *testing.T, ch *client.Channel) {
	for _, name := range fanOutQueues {
		_, err := ch.DeclareQueue(ctx, client.Queue{Name: name, Durable: true})
		noError(t, err)
		noError(t, ch.Bind(ctx, "amq.fanout", name, "", nil))
	}
	for range fanOutMessages {
		_, err := ch.Publish(ctx, "amq.fanout", "", client.Message{Body: make([]byte, fanOutBytes)})
		noError(t, err)
	}
	s, err := c.Server(c.Leader()).Broker().Operate(broker.Client{}, "/")
	noError(t, err)
	defer s.Close()
	_, err = s.PutParameter(ctx, "shovel", "s", `{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}`)
	noError(t, err)
}

func hasFanOut(m *fsm.Machine) bool {
	v, _ := m.Vhost("/")
	return !slices.ContainsFunc(fanOutQueues, func(name string) bool {
		q, _ := m.Queue(v.Number, name)
		out, _, err := m.Read(q.Number, 1, fanOutMessages, 1<<30, nil)
		return err != nil || len(out) != fanOutMessages
	})
}

// hasRestored reports whether a node has all messages of withMessages and the stream of addStream, and
// agrees with the leader.
func (c *Cluster) hasRestored(i int) bool {
	m, leader := c.Server(i).Machine(), c.Leader()
	v, _ := m.Vhost("/")
	q, _ := m.Queue(v.Number, "q")
	out, _, err := m.Read(q.Number, 1, 2*messages, 1<<30, nil)
	if err != nil || len(out) != messages || !hasStream(m) || leader < 0 {
		return false
	}
	_, hash := m.Hash()
	_, want := c.Server(leader).Machine().Hash()
	return hash == want
}

// A restore must survive the failure of a follower. After any other failure the cluster must be
// empty, and a second restore must succeed. Either result must survive a power cut.
func TestRestoreUnderFaults(t *testing.T) {
	var export bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		withMessagesInBubble(t, func(ctx context.Context, c *Cluster, _ *client.Connection, ch *client.Channel) {
			c.addStream(t)
			c.addFanOutAndShovel(ctx, t, ch)
			noError(t, c.Server(c.Leader()).Machine().ExportIntact(func(fsm.ExportHead) (io.Writer, error) { return &export, nil }))
		})
	})
	for name, f := range map[string]restoreFault{
		"client connects": {survives: true, run: func(t *testing.T, c *Cluster, _ int) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			_, err := client.Dial(ctx, c.Addresses(), client.WithDialer(c.Net.Attach("c1").Dial), client.WithLogger(c.Log))
			if !strings.Contains(fmt.Sprint(err), "a restore is in progress") {
				t.Errorf("dial: %v", err)
			}
		}},
		"follower restarts": {survives: true, run: func(t *testing.T, c *Cluster, leader int) {
			c.Crash((leader+1)%Nodes, 0)
			c.mustStart(t, (leader+1)%Nodes)
		}},
		"follower is replaced": {survives: true, run: func(t *testing.T, c *Cluster, leader int) {
			c.replace(t, (leader+1)%Nodes)
			time.Sleep(20 * time.Second)
		}},
		"leader crashes": {run: func(t *testing.T, c *Cluster, leader int) {
			c.Crash(leader, 0)
			c.mustStart(t, leader)
		}},
		"leader hands over": {run: func(t *testing.T, c *Cluster, leader int) {
			noError(t, c.Server(leader).Broker().HandOver(t.Context()))
		}},
		"power cut": {run: func(t *testing.T, c *Cluster, _ int) { c.cutPower(t) }},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(testenv.Scaled(1, 4)) {
				synctest.Test(t, func(t *testing.T) { restoreUnderFault(t, seed, export.Bytes(), f) })
			}
		})
	}
}

type restoreFault struct {
	survives bool // the restore goes on
	run      func(t *testing.T, c *Cluster, leader int)
}

func (c *Cluster) cutPower(t *testing.T) {
	for i := range Nodes {
		c.Crash(i, 0)
	}
	c.mustStartAll(t)
}

func restoreUnderFault(t *testing.T, seed uint64, export []byte, f restoreFault) {
	c := NewCluster(seed, logger())
	c.mustStartAll(t)
	defer c.Wait()
	defer func() {
		for i := range Nodes {
			_ = c.Stop(i)
		}
	}()
	restore := func(leader int, r io.Reader) error {
		b := c.Server(leader).Broker()
		as, err := b.Inspect(t.Context())
		if err == nil {
			_, err = b.RestoreWith(t.Context(), as, broker.Client{}, r, broker.RestoreOptions{})
		}
		return err
	}
	leader, random := c.awaitServing(t), rand.New(rand.NewPCG(seed, 0))
	at := len(export) - random.IntN(len(export)/4) // after the first batch of messages
	err := restore(leader, io.MultiReader(bytes.NewReader(export[:at]), faultReader(func() {
		for i := range Nodes {
			if i == leader || random.IntN(2) == 0 {
				_ = c.Server(i).Node().Snapshot()
			}
		}
		f.run(t, c, leader)
	}), bytes.NewReader(export[at:])))
	if (err == nil) != f.survives {
		t.Fatalf("seed %d: the restore returned %v", seed, err)
	}
	if err != nil {
		if err := restore(c.awaitServing(t), bytes.NewReader(export)); err != nil {
			t.Fatalf("seed %d: the second restore: %v", seed, err)
		}
	}
	for _, when := range []string{"after the restore", "after a power cut"} {
		if !await(2*time.Minute, func() bool { return c.hasRestored(0) && c.hasRestored(1) && c.hasRestored(2) }) {
			t.Fatalf("seed %d: not all nodes have the restored state %s", seed, when)
		}
		for i := range Nodes {
			if m := c.Server(i).Machine(); !hasFanOut(m) || !m.LinksHeld() {
				t.Fatalf("seed %d: node %d lacks the fan-out or the hold %s", seed, i, when)
			}
		}
		c.cutPower(t)
	}
}
