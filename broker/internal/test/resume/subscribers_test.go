package resume

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// mqttClient is an MQTT connection with a clean session and without a goroutine.
type mqttClient struct {
	socket net.Conn
	in     *mqtt.Reader
}

func dialMQTT(c *nodetest.Cluster, n *nodetest.Node, version mqtt.Version, id string) (*mqttClient, error) {
	socket, err := c.Dialer("client")(context.Background(), n.MQTTAddr())
	if err != nil {
		return nil, err
	}
	k := &mqttClient{socket, mqtt.NewReader(socket, 1<<10)}
	k.in.Version = version
	k.send(&mqtt.Packet{Type: mqtt.Connect, Login: &mqtt.Login{ClientID: id, CleanStart: true,
		User: "guest", Password: "guest", HasUser: true, HasPassword: true}})
	return k, nil
}

// send ignores errors, which the next read reports.
func (k *mqttClient) send(p *mqtt.Packet) { _, _ = k.socket.Write(mqtt.Append(nil, k.in.Version, p)) }

func (k *mqttClient) expect(want mqtt.Type) (p mqtt.Packet, err error) {
	_ = k.socket.SetReadDeadline(time.Now().Add(5 * time.Minute)) // the longest pause of a session
	defer k.socket.SetReadDeadline(time.Time{})
	if err = k.in.Next(&p); err == nil && (p.Type != want || p.Reason != mqtt.Success) {
		text, _ := p.Properties.Bytes(mqtt.ReasonString)
		err = fmt.Errorf("got %v with the reason %#x %q, want a successful %v", p.Type, byte(p.Reason), text, want)
	}
	return p, err
}

// BenchmarkSubscribers connects MQTT subscribers to the followers, kills the leader, and sends each of
// them a message. Its memory covers all three nodes, and both ends of the connections. It runs in real
// time, and 200,000 subscribers need most of memoryLimit:
//
//	go test ./broker/internal/test/resume -run '^$' -bench 'Subscribers/200000$' -benchtime 1x
func BenchmarkSubscribers(b *testing.B) {
	const memoryLimit = 14 << 30
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(min(memoryLimit, debug.SetMemoryLimit(-1))))
	for _, count := range []int{20_000, 200_000} {
		b.Run(strconv.Itoa(count), func(b *testing.B) {
			for range b.N {
				holdSubscribers(b, count)
			}
		})
	}
}

func holdSubscribers(b *testing.B, count int) {
	c := nodetest.Start(b, 3, nodetest.WithMQTT, func(config *server.Config) {
		config.Memory.Budget = 16 << 30 // only for the limits; an alarm would see the heap of all nodes
		config.Broker.MaxSockets = count
		if *verbose {
			config.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("node", config.Cluster.NodeID)
		}
	})
	defer c.Stop()
	c.AwaitFeatureLevel()
	leader, followers := c.Roles()
	clients := make([]*mqttClient, count)
	forEach := func(step string, do func(i int) error) {
		const workers = 128 // the listeners' backlog
		var all sync.WaitGroup
		for first := range workers {
			all.Go(func() {
				for i := first; i < count && !b.Failed(); i += workers {
					if err := do(i); err != nil {
						b.Errorf("%s, client %d: %v", step, i, err)
					}
				}
			})
		}
		all.Wait()
		if b.Failed() {
			b.FailNow()
		}
	}
	topic := func(i int) string { return "devices/" + strconv.Itoa(i) }

	before, begin := liveBytes(), time.Now()
	forEach("subscribe", func(i int) (err error) {
		if clients[i], err = dialMQTT(c, followers[i%2], mqtt.V5, strconv.Itoa(i)); err != nil {
			return err
		}
		if _, err = clients[i].expect(mqtt.Connack); err != nil {
			return err
		}
		clients[i].send(&mqtt.Packet{Type: mqtt.Subscribe, ID: 1, Filters: []mqtt.Filter{{Text: topic(i), QoS: 1}}})
		_, err = clients[i].expect(mqtt.Suback)
		return err
	})
	b.ReportMetric(time.Since(begin).Seconds(), "s/connect")
	b.ReportMetric(float64(liveBytes()-before)/1024/float64(count), "live-KiB/subscriber")

	// Each client publishes to itself, so no single connection bounds the rate.
	exchange := func(i int) error {
		clients[i].send(&mqtt.Packet{Type: mqtt.Publish, ID: 1, Message: mqtt.Message{Topic: topic(i), Payload: []byte("m")}})
		p, err := clients[i].expect(mqtt.Publish)
		if err == nil && p.Topic != topic(i) {
			return fmt.Errorf("got a message for %q", p.Topic)
		}
		return err
	}
	begin = time.Now()
	var killing sync.WaitGroup // the node's connections are reset at once, but it then stops in this process
	killing.Go(leader.Kill)
	c.Nodes = followers // frees the memory of the leader
	defer killing.Wait()
	if err := exchange(0); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(time.Since(begin).Seconds(), "s/first-delivery")
	forEach("receive", exchange)
	b.ReportMetric(time.Since(begin).Seconds(), "s/last-delivery")
	forEach("ping", func(i int) error {
		clients[i].send(&mqtt.Packet{Type: mqtt.Pingreq})
		_, err := clients[i].expect(mqtt.Pingresp)
		return err
	})
}

// liveBytes returns the size of the reachable heap and of the stacks.
func liveBytes() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}
