package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/warrenmq/warren/client"
)

const (
	jobsPerQueue = 10
	idsPerN      = 5
)

var scheduledJobs = fixture{
	flags: func(settings) []string { return []string{"--memory", "128MiB"} },
	setup: (*cluster).setDeliverAt,
	cases: []benchCase{
		{"scheduled-publish", "scheduling 10 N jobs in one queue", withoutAlarm((*cluster).scheduleJobs)},
		{"scheduled-purge", "purging 10 N scheduled jobs", withoutAlarm((*cluster).purgeScheduled)},
		{"scheduled-release", "releasing 10 N scheduled jobs that are due at the same time", withoutAlarm((*cluster).releaseScheduled)},
		{"scheduled-ids", "scheduling 5 N jobs with IDs, until one is refused", withoutAlarm((*cluster).scheduleWithIDs)},
		{"scheduled-queues", "scheduling 10 jobs in each of N/10 queues", (*cluster).scheduleInManyQueues},
	},
}

func (c *cluster) setDeliverAt(ctx context.Context) error {
	_, err := c.ch.DeclareQueue(ctx, client.Queue{Name: delayedQueue, Durable: true})
	return errors.Join(err, c.conn.PutPolicy(ctx, client.Policy{Name: "due", Pattern: ".", Definition: object{"deliver-at-header": "eta"}}))
}

// withoutAlarm makes a case fail if publishers were blocked.
func withoutAlarm(run func(*cluster, context.Context) (sample, error)) func(*cluster, context.Context) (sample, error) {
	return func(c *cluster, ctx context.Context) (sample, error) {
		before, errBefore := c.alarmsLogged()
		s, err := run(c, ctx)
		after, errAfter := c.alarmsLogged()
		return s, errors.Join(err, errBefore, errAfter, expect("alarms", after-before, 0))
	}
}

func etaHeader(due time.Time) object { return object{"eta": due.UnixMilli()} }

// tomorrowsJob returns job i. The due times are spread over a day, in no order.
func tomorrowsJob(i int) client.Message {
	const day = 24 * time.Hour
	return client.Message{Headers: etaHeader(time.Now().Add(day + time.Duration(i)*7919*time.Second%day)), Body: smallBody(i)}
}

func (c *cluster) fillSchedule(ctx context.Context) error {
	_, err := c.publish(ctx, "", delayedPerN*c.n, func(i int) publication { return publication{delayedQueue, tomorrowsJob(i)} })
	if err != nil {
		return err
	}
	return c.awaitMetric(ctx, "warren_delayed_messages", delayedPerN*c.n)
}

func (c *cluster) emptySchedule(ctx context.Context) error {
	return c.purge(ctx, delayedQueue, delayedPerN*c.n)
}

func (c *cluster) scheduleJobs(ctx context.Context) (sample, error) {
	s, err := c.measureChange(ctx, c.fillSchedule)
	return s, errors.Join(err, c.emptySchedule(ctx))
}

func (c *cluster) purgeScheduled(ctx context.Context) (sample, error) {
	if err := c.fillSchedule(ctx); err != nil {
		return sample{}, err
	}
	return c.measureChange(ctx, c.emptySchedule)
}

func (c *cluster) releaseScheduled(ctx context.Context) (sample, error) {
	return c.release(ctx, etaHeader)
}

// scheduleWithIDs checks that a cancellation and an ordinary publish succeed afterwards.
func (c *cluster) scheduleWithIDs(ctx context.Context) (sample, error) {
	s, err := c.measureChange(ctx, func(ctx context.Context) error {
		_, err := c.publish(ctx, "", idsPerN*c.n, func(i int) publication {
			job := tomorrowsJob(i)
			job.Headers["x-delay-id"] = strconv.Itoa(i)
			return publication{delayedQueue, job}
		})
		if errors.Is(err, client.ErrQueueFull) {
			return nil
		}
		return err
	})
	if err != nil {
		return s, err
	}
	routed, err := c.publish(ctx, "", 2, func(i int) publication {
		return publication{delayedQueue, client.Message{Headers: []object{nil, {"x-delay-cancel": "0"}}[i]}}
	})
	kept, errPurge := c.ch.Purge(ctx, delayedQueue)
	s.note = fmt.Sprintf("%d accepted", kept)
	return s, errors.Join(err, errPurge, expect("messages queued or cancelled", routed, 2))
}

// scheduleInManyQueues accepts alarms that end by themselves. At the larger size, a snapshot of as many
// ordinary queues raises them too.
func (c *cluster) scheduleInManyQueues(ctx context.Context) (sample, error) {
	queues := c.n / jobsPerQueue
	err := c.forEach(ctx, queues, func(ch *client.Channel, i int) error {
		_, err := ch.DeclareQueue(ctx, client.Queue{Name: queueName(i), Durable: true})
		return err
	})
	if err != nil {
		return sample{}, err
	}
	before, errBefore := c.alarmsLogged()
	s, err := c.measureChange(ctx, func(ctx context.Context) error {
		_, err := c.publish(ctx, "", queues*jobsPerQueue, func(i int) publication { return publication{queueName(i % queues), tomorrowsJob(i)} })
		if err != nil {
			return err
		}
		return c.awaitMetric(ctx, "warren_delayed_messages", queues*jobsPerQueue)
	})
	after, errAfter := c.alarmsLogged()
	s.note = fmt.Sprintf("%d alarms", after-before)
	return s, errors.Join(err, errBefore, errAfter, c.fillQueues(ctx, 0, 1))
}
