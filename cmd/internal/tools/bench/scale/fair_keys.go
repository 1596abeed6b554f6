package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/client"
)

const (
	fairQueue   = "jobs"
	backlogPerN = 10
	// jobTime is how long the slow worker takes for a message.
	jobTime = 10 * time.Millisecond
	// maxOvertaking is how many messages of the backlog may precede another tenant's new message.
	maxOvertaking = 2
	ratePrefetch  = 1000
)

var fairKeys = fixture{flags: largeFlags, cases: []benchCase{
	{"fair-backlog", "another tenant's message behind 10 N, after a new fair-key and a leader change", (*cluster).fairBacklog},
	{"fair-rate", "consuming 2 N messages of 1,000 keys, without and with a fair-key", (*cluster).fairRate},
	{"fair-distinct", "consuming 10 N messages with a key each", (*cluster).fairDistinct},
}}

// setFairKey declares the queue, and sets or removes its policy.
func (c *cluster) setFairKey(ctx context.Context, fair bool) error {
	definition := object{"consumer-timeout": time.Hour.Milliseconds()}
	if fair {
		definition["fair-key"] = "tenant"
	}
	_, err := c.ch.DeclareQueue(ctx, client.Queue{Name: fairQueue, Durable: true})
	return errors.Join(err, c.conn.PutPolicy(ctx, client.Policy{Name: "fair", Pattern: fairQueue, Definition: definition}))
}

// publishJobs publishes n messages. Each has its tenant in a header and as its ID.
func (c *cluster) publishJobs(ctx context.Context, n int, tenantOf func(int) string) error {
	_, err := c.publish(ctx, "", n, func(i int) publication {
		tenant := tenantOf(i)
		return publication{fairQueue, client.Message{Headers: object{"tenant": tenant}, MessageID: tenant, Body: smallBody(i)}}
	})
	return err
}

// worker is a consumer of fairQueue on a connection of its own.
type worker struct {
	conn     *client.Connection
	consumer *client.Consumer
}

func (c *cluster) startWorker(ctx context.Context, prefetch uint32) (w worker, err error) {
	var ch *client.Channel
	if w.conn, ch, err = c.open(ctx, vhost); err == nil {
		err = ch.Qos(ctx, prefetch, false)
	}
	if err == nil {
		w.consumer, err = ch.Consume(ctx, fairQueue, client.ConsumeOptions{})
	}
	return w, err
}

// work acknowledges deliveries, each after a pause, until last returns true. It returns the number
// of the earlier ones.
func (w worker) work(ctx context.Context, each time.Duration, last func(*client.Delivery) bool) (before int, err error) {
	for ; ; before++ {
		select {
		case d, ok := <-w.consumer.Deliveries():
			if !ok {
				return before, fmt.Errorf("the consumer ended: %w", w.consumer.Err())
			}
			if last(d) {
				return before, d.Ack(ctx)
			}
			time.Sleep(each)
			_ = d.AckAsync() // the message returns if this fails
		case <-ctx.Done():
			return before, ctx.Err()
		}
	}
}

func (c *cluster) fairBacklog(ctx context.Context) (sample, error) {
	publish := func(tenant string, n int) error { return c.publishJobs(ctx, n, func(int) string { return tenant }) }
	// The slow worker must not reach the end of the backlog, even at a tiny size.
	if err := errors.Join(c.setFairKey(ctx, false), publish("bulk", max(backlogPerN*c.n, 10_000)), publish("first", 1)); err != nil {
		return sample{}, err
	}
	w, err := c.startWorker(ctx, 1)
	if err != nil {
		return sample{}, err
	}
	await := func(tenant string) (int, error) {
		return w.work(ctx, jobTime, func(d *client.Delivery) bool { return d.MessageID == tenant })
	}
	var overtaking int
	var afterPolicy, afterChange time.Duration
	s, err := c.measureRead(ctx, func(ctx context.Context) (err error) {
		began := time.Now()
		if err := c.setFairKey(ctx, true); err != nil {
			return err
		}
		_, errFirst := await("first")
		afterPolicy = time.Since(began)
		errPublish := publish("second", 1)
		overtaking, err = await("second")
		if err := errors.Join(errFirst, errPublish, err, publish("third", 1)); err != nil {
			return err
		}
		began = time.Now()
		if err := c.request(ctx, c.leader, http.MethodPost, httpapi.TransferLeaderPath, nil); err != nil {
			return err
		}
		_, err = await("third")
		afterChange = time.Since(began)
		return err
	})
	s.note = fmt.Sprintf("behind %d deliveries; reached %s ms after the policy, and %s ms after the leader change began",
		overtaking, milliseconds(afterPolicy), milliseconds(afterChange))
	errClose := w.conn.Close(ctx)
	_, errPurge := c.ch.Purge(ctx, fairQueue)
	return s, errors.Join(err, errClose, errPurge, expect("among the next deliveries", overtaking <= maxOvertaking, true))
}

// consumeJobs measures consuming the n messages of the queue.
func (c *cluster) consumeJobs(ctx context.Context, n int) (sample, error) {
	return c.measureRead(ctx, func(ctx context.Context) error {
		w, err := c.startWorker(ctx, ratePrefetch)
		if err != nil {
			return err
		}
		_, err = w.work(ctx, 0, func(*client.Delivery) bool { n--; return n == 0 })
		return errors.Join(err, w.conn.Close(ctx))
	})
}

func (c *cluster) fairRate(ctx context.Context) (s sample, err error) {
	n, random := 2*c.n, rand.New(rand.NewPCG(1, 1))
	var ratios []float64
	var plain time.Duration
	for round := range 2 * c.rounds {
		fair := round%2 == 1
		errPolicy := c.setFairKey(ctx, fair)
		errPublish := c.publishJobs(ctx, n, func(int) string { return strconv.Itoa(random.IntN(1000)) })
		if err := errors.Join(errPolicy, errPublish); err != nil {
			return s, err
		}
		if s, err = c.consumeJobs(ctx, n); err != nil {
			return s, err
		}
		if fair {
			ratios = append(ratios, plain.Seconds()/s.elapsed.Seconds())
		}
		plain = s.elapsed
	}
	slices.Sort(ratios)
	s.note = fmt.Sprintf("%.2f of the plain rate (median of %.2f)", ratios[len(ratios)/2], ratios)
	return s, nil
}

func (c *cluster) fairDistinct(ctx context.Context) (sample, error) {
	n := backlogPerN * c.n
	if err := errors.Join(c.setFairKey(ctx, true), c.publishJobs(ctx, n, strconv.Itoa)); err != nil {
		return sample{}, err
	}
	before, errBefore := c.alarmsLogged()
	s, err := c.consumeJobs(ctx, n)
	after, errAfter := c.alarmsLogged()
	return s, errors.Join(err, errBefore, errAfter, expect("alarms", after-before, 0),
		expect("within the memory budget", s.peak <= tenantBudget, true))
}
