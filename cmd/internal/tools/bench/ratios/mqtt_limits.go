package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
	"github.com/warrenmq/warren/protocol/mqtt"
)

const (
	filtersPerPacket = 500
	readingBytes     = 10_000
	readingsPerBurst = 500
)

// atTwoSizes samples a tenth of a size and all of it, each on a new cluster with little memory. It also
// records the ratio of each figure.
func atTwoSizes(ctx context.Context, s settings, t *table, size int, unit string,
	sample func(context.Context, cluster, int) ([]figure, error)) error {
	s.serveFlags = smallMemory
	all, err := s.mqttSystems()
	if err != nil {
		return err
	}
	return compareSizes(ctx, all, s.rounds, startMQTT, t, size, unit, sample)
}

// compareSizes is atTwoSizes for any systems.
func compareSizes(ctx context.Context, all []systems.System, rounds int, start func(context.Context, systems.System) (cluster, error),
	t *table, size int, unit string, sample func(context.Context, cluster, int) ([]figure, error)) error {
	for round := range rounds {
		for system := range slices.Chunk(inTurn(all, round), 1) {
			var figures [2][]figure
			for i, n := range []int{size / 10, size} {
				err := inRounds(ctx, system, 1, start, func(c cluster) (err error) {
					ctx, cancel := context.WithCancel(ctx)
					defer cancel()
					figures[i], err = sample(ctx, c, n)
					return err
				})
				if err != nil {
					return err
				}
				t.add(fmt.Sprint(n, " ", unit), system[0].Name, figures[i]...)
			}
			for i, small := range figures[0] {
				if small.value != 0 {
					t.add("10x/1x", system[0].Name, figure{small.metric, figures[1][i].value / small.value})
				}
			}
		}
	}
	return nil
}

func measureMQTTSubscribe(ctx context.Context, s settings, t *table) error {
	return atTwoSizes(ctx, s, t, s.subscriptions, "subscriptions", sampleSubscriptions)
}

func measureMQTTStalled(ctx context.Context, s settings, t *table) error {
	return atTwoSizes(ctx, s, t, cmp.Or(s.messages, 60_000), "messages", sampleStalled)
}

// dialFollower connects to a node that does not lead, if there is one.
func (c cluster) dialFollower(ctx context.Context, id string) (_ *mqttClient, err error) {
	leader := 0
	if len(c.MQTT) > 1 {
		if leader, err = c.leader(ctx); err != nil {
			return nil, err
		}
	}
	return dialMQTT(ctx, c.MQTT[(leader+1)%len(c.MQTT)], mqtt.Login{ClientID: id})
}

// sampleSubscriptions times n subscriptions of one client.
func sampleSubscriptions(ctx context.Context, c cluster, n int) ([]figure, error) {
	client, err := c.dialFollower(ctx, "home")
	if err != nil {
		return nil, err
	}
	filters := make([]mqtt.Filter, n)
	for i := range filters {
		filters[i] = mqtt.Filter{Text: deviceTopic(i) + "/state", QoS: uint8(i % 2)}
	}
	used, err := c.costOf(func() error {
		for packet := range slices.Chunk(filters, filtersPerPacket) {
			if err := client.subscribeAll(packet...); err != nil {
				return err
			}
		}
		return nil
	})
	return []figure{{"ms", milliseconds(used.elapsed)}, {"CPU ms", milliseconds(used.cpu)}}, err
}

// sampleStalled publishes n messages at QoS 0 to two subscribers, one of which does not read.
func sampleStalled(ctx context.Context, c cluster, n int) (_ []figure, err error) {
	var clients [3]*mqttClient
	for i, id := range []string{"publisher", "healthy", "stalled"} {
		if clients[i], err = c.dialFollower(ctx, id); err == nil && i > 0 {
			err = clients[i].subscribeAll(mqtt.Filter{Text: "readings"})
		}
		if err != nil {
			return nil, err
		}
	}
	var received int
	done, healthy, begin := make(chan error, 1), clients[1], time.Now()
	go func() {
		for ; ; received++ {
			if err := healthy.expect(mqtt.Publish); err != nil || len(healthy.packet.Payload) == 0 {
				done <- err
				return
			}
		}
	}()
	disk, err := publishReadings(c, clients[0], n)
	err = cmp.Or(err, <-done)
	elapsed := time.Since(begin)
	peak, errPeak := c.peakMiB()
	return []figure{{"received", float64(received)}, {"lost", float64(n - received)}, {"s", elapsed.Seconds()},
		{"peak RSS, MiB", peak}, {"peak disk, MiB", mebibytes(disk)}}, cmp.Or(err, errPeak)
}

// publishReadings sends n messages and an empty one, as fast as the broker reads them. It returns the
// largest disk usage of a node after any burst.
func publishReadings(c cluster, publisher *mqttClient, n int) (disk int64, err error) {
	p := mqtt.Packet{Type: mqtt.Publish, Message: mqtt.Message{Topic: "readings", Payload: make([]byte, readingBytes)}}
	for ; n > 0 && err == nil; n -= readingsPerBurst {
		for range min(n, readingsPerBurst) {
			publisher.send(&p)
		}
		err = publisher.ping()
		for node := range c.HTTP {
			used, failed := usage.Disk(filepath.Join(c.Dir(node), "data"))
			disk, err = max(disk, used), cmp.Or(err, failed)
		}
	}
	p.Payload = nil
	publisher.send(&p)
	return disk, cmp.Or(err, publisher.ping())
}
