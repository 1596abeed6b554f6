package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// NeighbourCommand is the subcommand of this program that calls RunNeighbour.
const NeighbourCommand = "bench-neighbour"

// neighbourVariable holds a neighbourJob. An argument would show the URL's password to other users.
const neighbourVariable = "WARREN_BENCH_NEIGHBOUR"

// maxWarmUp bounds the time for which a neighbour fills the buffers before the measurement.
const maxWarmUp = time.Second

// Neighbour is an AMQP publisher in another process. It publishes persistent messages without confirms
// to a queue of its own, which has no consumer.
type Neighbour struct {
	Size int     `json:"size"` // body size in bytes
	Rate float64 `json:"rate"` // messages per second; 0 is unlimited
}

// Mixed lists the workloads that measure light traffic, alone and beside each neighbour.
var Mixed = []Workload{
	{"light", "light traffic over AMQP: 20 queues, 200 messages/s at random times", lightBeside(nil)},
	{"light-steady", "light traffic beside 1,000 messages/s of 1 KiB", lightBeside(&Neighbour{1 << 10, 1000})},
	{"light-import", "light traffic beside an unlimited import of 1 KiB messages", lightBeside(&Neighbour{1 << 10, 0})},
	{"light-import-64k", "light traffic beside an unlimited import of 64 KiB messages", lightBeside(&Neighbour{64 << 10, 0})},
	{"light-1m", "light traffic beside 10 messages/s of 1 MiB", lightBeside(&Neighbour{1 << 20, 10})},
	{"light-12m", "light traffic beside 1 message/s of 12 MiB", lightBeside(&Neighbour{12 << 20, 1})},
}

func lightBeside(n *Neighbour) Load {
	return Load{Publishers: 20, Consumers: 20, Queues: 20, Size: 512, Window: 100, Prefetch: 100, Rate: 200,
		RandomGaps: true, Neighbour: n}
}

// neighbourJob is what a neighbour's process does.
type neighbourJob struct {
	Neighbour
	URL, Queue string
	Limit      time.Duration // after which it stops by itself
}

// RunNeighbour publishes as the parent process has asked, until it is killed or its time is up.
func RunNeighbour(ctx context.Context) error {
	var job neighbourJob
	if err := json.Unmarshal([]byte(os.Getenv(neighbourVariable)), &job); err != nil {
		return fmt.Errorf("%s: %w", neighbourVariable, err)
	}
	ctx, cancel := context.WithTimeout(ctx, job.Limit)
	defer cancel()
	return (&AMQP{URLs: []string{job.URL}}).control(ctx, func(l *link) error {
		message := amqp091.Publishing{DeliveryMode: amqp091.Persistent, Body: make([]byte, job.Size)}
		for due := time.Now(); ; {
			if err := l.ch.Publish("", job.Queue, false, false, message); err != nil {
				return err
			}
			if job.Rate > 0 {
				due = due.Add(time.Duration(float64(time.Second) / job.Rate))
				poll.Sleep(ctx, time.Until(due))
			}
		}
	})
}

// neighbour is a running Neighbour.
type neighbour struct {
	process localcluster.Process
	amqp    *AMQP
	queue   string
	timeout time.Duration

	length  int // of its queue
	counted time.Time
}

func (r *run) neighbourQueue() string { return fmt.Sprintf("warren-bench-%016x-neighbour", r.id) }

// startNeighbour returns once the run's neighbour has published for a while. In a local cluster, it
// connects to a node that does not lead its queue, as most clients do. The caller must call stop
// even if err is not nil.
func (r *run) startNeighbour(ctx context.Context) (n *neighbour, stop func(), err error) {
	a, ok := r.o.Protocol.(*AMQP)
	if !ok || a.TLS != nil {
		return nil, func() {}, errors.New("a neighbour requires AMQP 0-9-1, without --tls")
	}
	n = &neighbour{amqp: a, queue: r.neighbourQueue(), timeout: r.o.Timeout}
	ctx, cancel := context.WithTimeout(ctx, r.o.Timeout+maxWarmUp)
	defer cancel()
	job := neighbourJob{*r.o.Neighbour, a.URLs[0], n.queue, 2*r.o.Timeout + maxWarmUp + r.o.Duration}
	if err := a.Declare(ctx, Topology{Queues: []string{n.queue}}); err != nil {
		return nil, n.stop, err
	}
	if r.o.Cluster != nil {
		leader, err := r.o.Cluster.LeaderNode(ctx, n.queue)
		if err != nil {
			return nil, n.stop, err
		}
		job.URL = a.URLs[(leader+1)%len(a.URLs)]
	}
	if err := n.start(job); err != nil {
		return nil, n.stop, err
	}
	for n.length == 0 {
		poll.Sleep(ctx, redialPause)
		if _, err := n.rate(ctx); err != nil {
			return nil, n.stop, err
		}
	}
	poll.Sleep(ctx, min(r.o.Duration, maxWarmUp))
	_, err = n.rate(ctx)
	return n, n.stop, err
}

func (n *neighbour) start(job neighbourJob) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	encoded, err := json.Marshal(job)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "warren-bench-neighbour-")
	if err != nil {
		return err
	}
	n.process = localcluster.Process{Name: "the neighbour", Path: program, Args: []string{NeighbourCommand},
		Env: []string{neighbourVariable + "=" + string(encoded)}, Dir: dir}
	return n.process.Start()
}

// rate returns the messages per second by which the neighbour's queue has grown since the last call.
// The neighbour's own count would include the messages that wait in buffers.
func (n *neighbour) rate(ctx context.Context) (perSecond float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, n.timeout)
	defer cancel()
	err = n.amqp.control(ctx, func(l *link) error {
		q, err := l.ch.QueueDeclarePassive(n.queue, true, false, false, false, nil)
		perSecond = float64(q.Messages-n.length) / time.Since(n.counted).Seconds()
		n.length, n.counted = q.Messages, time.Now()
		return err
	})
	if !n.process.Running() {
		return 0, n.process.ExitError()
	}
	return perSecond, err
}

// stop ends the neighbour's process and deletes its queue.
func (n *neighbour) stop() {
	_ = n.process.Kill()
	_ = os.RemoveAll(n.process.Dir)
	ctx, cancel := context.WithTimeout(context.Background(), n.timeout)
	defer cancel()
	_ = n.amqp.Delete(ctx, Topology{Queues: []string{n.queue}})
}
