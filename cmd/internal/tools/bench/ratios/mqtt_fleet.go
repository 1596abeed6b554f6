package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// measureMQTTClients measures what it costs Warren when many clients act at once. Each sample has a new
// cluster.
func measureMQTTClients(ctx context.Context, s settings, t *table) error {
	all, err := s.mqttSystems()
	for range s.rounds {
		for _, size := range []int{max(s.connections/10, 1), s.connections} {
			if err != nil {
				return err
			}
			err = inRounds(ctx, all[:1], 1, startMQTT, func(c cluster) error {
				return (&fleet{cluster: c, clients: make([]*mqttClient, size)}).measure(ctx, t)
			})
		}
	}
	return err
}

// fleet is a set of clients, each with a persistent session, a will and a topic of its own.
type fleet struct {
	cluster
	clients []*mqttClient
	control *mqttClient // receives the wills, and publishes to the clients
}

func (f *fleet) measure(ctx context.Context, t *table) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if f.control, err = dialMQTT(ctx, f.MQTT[0], mqtt.Login{ClientID: "control"}); err != nil {
		return err
	}
	if err := f.control.subscribe("wills/+"); err != nil {
		return err
	}
	n := len(f.clients)
	each := func(do func(i int) error) func() error { return func() error { return bench.InParallel(n, n, do) } }
	for _, step := range []struct {
		name   string
		run    func() error
		memory bool
	}{
		{"connect", each(func(i int) error { return f.connect(ctx, i, i) }), true},
		{"subscribe", each(func(i int) error { return f.clients[i].subscribe(deviceTopic(i)) }), true},
		{"lose", f.lose, false},
		{"publish to", f.publish, false},
		{"resume", each(func(i int) error { return f.resume(ctx, i) }), false},
	} {
		var used cost
		worst, err := f.worstConfirm(ctx, func() (err error) { used, err = f.costOf(step.run); return err })
		scenario := fmt.Sprintf("%s %d clients", step.name, n)
		if err != nil {
			return fmt.Errorf("%s: %w", scenario, err)
		}
		figures := []figure{{"ms", milliseconds(used.elapsed)}, {"CPU µs/client", used.cpu.Seconds() * 1e6 / float64(n)},
			{"worst AMQP confirm, ms", milliseconds(worst)}}
		if step.memory {
			figures = append(figures, figure{"KiB/client", float64(used.grown) / 1024 / float64(n)})
		}
		t.add(scenario, f.name, figures...)
	}
	return f.control.ping() // no will was repeated
}

func deviceTopic(i int) string { return "devices/" + strconv.Itoa(i) }

func (f *fleet) connect(ctx context.Context, i, node int) (err error) {
	id := strconv.Itoa(i)
	f.clients[i], err = dialMQTT(ctx, f.MQTT[node%len(f.MQTT)], mqtt.Login{ClientID: id, KeepAlive: 600,
		Will: &mqtt.Message{Topic: "wills/" + id, QoS: 1, Payload: []byte(id)}})
	return err
}

// lose closes all sockets, and waits for every will.
func (f *fleet) lose() error {
	for _, c := range f.clients {
		_ = c.socket.Close()
	}
	for seen := map[string]bool{}; len(seen) < len(f.clients); {
		id, err := f.control.receive()
		if err != nil {
			return fmt.Errorf("after %d wills: %w", len(seen), err)
		}
		if seen[string(id)] {
			return fmt.Errorf("the will of client %q arrived twice", id)
		}
		seen[string(id)] = true
	}
	return f.control.ping()
}

// publish leaves one message in each session.
func (f *fleet) publish() error {
	_, err := f.control.publish(systems.MQTTWindow, func(i int) (string, []byte, bool) {
		return deviceTopic(i), nil, i == len(f.clients)-1
	})
	return err
}

// resume connects a client to another node, and waits for its message.
func (f *fleet) resume(ctx context.Context, i int) error {
	if err := f.connect(ctx, i, i+1); err != nil || !f.clients[i].resumed {
		return cmp.Or(err, errors.New("the session was lost"))
	}
	_, err := f.clients[i].receive()
	return err
}
