package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

// streamWorkload is a way to fill a stream over the binary protocol.
type streamWorkload struct {
	name                  string
	count, perFrame, size int
	window                int // unconfirmed frames
	compressed            bool
}

// streamWorkloads begins with the one whose stream also serves the other samples.
var streamWorkloads = []streamWorkload{
	{name: "100 B", count: 2_000_000, perFrame: 100, size: 100, window: 100},
	{name: "1 KiB", count: 300_000, perFrame: 100, size: 1024, window: 100},
	{name: "100 B, one at a time", count: 5000, perFrame: 1, size: 100, window: 1},
	{name: "zstd sub-batches", count: 2_000_000, perFrame: 100, size: 100, window: 100, compressed: true},
}

// measureStreamProtocol publishes on the leader and replays on a follower, over the binary protocol.
func measureStreamProtocol(ctx context.Context, s settings, t *table) error {
	s.serveFlags = []string{"--stream-addr=127.0.0.1:0", "--snapshot-age=3s"}
	all, err := s.systems()
	if err != nil {
		return err
	}
	return inRounds(ctx, all, s.rounds, startWithStreams, func(c cluster) error {
		ctx, cancel := context.WithCancel(ctx) // closes the connections
		defer cancel()
		leader, err := c.leader(ctx)
		if err != nil {
			return err
		}
		r := &streamRound{cluster: c, table: t, duration: s.duration, leaderNode: leader, follower: (leader + 1) % systems.Size}
		if s.sizes != nil {
			return r.runSizes(ctx, s.sizes, s.messages)
		}
		return r.run(ctx, s.messages)
	})
}

// startWithStreams starts a system. It restarts RabbitMQ with the stream plugin.
func startWithStreams(ctx context.Context, s systems.System) (cluster, error) {
	c, err := start(ctx, s)
	if err != nil || c.name != rabbitMQ {
		return c, err
	}
	addresses, err := loopback.Addresses(systems.Size)
	for node, address := range addresses {
		file := filepath.Join(c.Dir(node), "rabbitmq.conf")
		config, errRead := os.ReadFile(file)
		err = cmp.Or(err, errRead, os.WriteFile(file, fmt.Appendf(config, "stream.listeners.tcp.1 = %s\n", address), 0o600),
			os.WriteFile(filepath.Join(c.Dir(node), "plugins"), []byte("[rabbitmq_stream]."), 0o600))
	}
	if err == nil {
		_, err = c.Restart()
	}
	if err == nil {
		err = c.Recover(ctx, mainQueue)
	}
	if err != nil {
		c.Stop()
	}
	return c, err
}

// lastStreamAddress matches RabbitMQ's setting, and the line that Warren printed at its last start.
var lastStreamAddress = regexp.MustCompile(`(?s).*(?:; stream|stream\.listeners\.tcp\.1 =) ([0-9.:]+)`)

func (c cluster) dialStream(ctx context.Context, node int) (*streamClient, error) {
	file := "log"
	if c.name == rabbitMQ {
		file = "rabbitmq.conf"
	}
	text, err := os.ReadFile(filepath.Join(c.Dir(node), file))
	match := lastStreamAddress.FindSubmatch(text)
	if match == nil {
		return nil, cmp.Or(err, fmt.Errorf("node %d has no stream port", node+1))
	}
	return dialStream(ctx, string(match[1]))
}

// streamRound takes one round's samples of one cluster.
type streamRound struct {
	cluster
	table                *table
	duration             time.Duration // of a sample that repeats its work
	leaderNode, follower int
	streams              []stream
}

// run takes all samples. If limit is not 0, no stream gets more messages.
func (r *streamRound) run(ctx context.Context, limit int) error {
	counts := make([]int, len(streamWorkloads))
	for i, w := range streamWorkloads {
		w.count = min(w.count, cmp.Or(limit, w.count)) / w.perFrame * w.perFrame
		counts[i] = w.count
		if err := r.publishAndReplay(ctx, w); err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
	}
	err := cmp.Or(r.loneMessages(ctx), r.lightTraffic(ctx, r.streams[0].name, counts[0]))
	if err == nil && r.name != rabbitMQ {
		err = r.tenTimes(ctx, r.streams[0].name, counts[0])
	}
	return cmp.Or(err, r.deleteStreams(ctx))
}

// runSizes only publishes and replays, with about 300 MB of each size unless limit gives the messages.
func (r *streamRound) runSizes(ctx context.Context, sizes []int, limit int) error {
	for _, size := range sizes {
		w := streamWorkload{name: fmt.Sprint(size, " B"), perFrame: min(100, max(1, maxStreamFrame/2/(size+1))), size: size, window: 100}
		w.count = cmp.Or(limit, 300<<20/(size+50)) / w.perFrame * w.perFrame
		if err := r.publishAndReplay(ctx, w); err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
	}
	return r.deleteStreams(ctx)
}

func (r *streamRound) deleteStreams(ctx context.Context) (err error) {
	for _, st := range r.streams {
		err = cmp.Or(err, st.delete(ctx))
	}
	return err
}

// open declares a stream, and returns its publisher on the leader and a client on the follower.
func (r *streamRound) open(ctx context.Context) (name string, publisher, reader *streamClient, err error) {
	st := stream{r.AMQP[r.leaderNode], fmt.Sprint("stream-", time.Now().UnixNano())}
	r.streams = append(r.streams, st)
	publisher, errPublisher := r.dialStream(ctx, r.leaderNode)
	reader, errReader := r.dialStream(ctx, r.follower)
	if err := cmp.Or(errPublisher, errReader, st.declare(ctx, nil)); err != nil {
		return "", nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	// RabbitMQ starts the replicas of a stream in the background.
	err = poll.Until(ctx, probePause, func() error { return reader.replay(st.name, 0) })
	return st.name, publisher, reader, cmp.Or(err, publisher.call(keyDeclarePublisher, onlyID, "", st.name))
}

// publishAndReplay counts Warren's next snapshot in the CPU time of publishing, but not in its rate.
func (r *streamRound) publishAndReplay(ctx context.Context, w streamWorkload) error {
	name, publisher, reader, err := r.open(ctx)
	if err != nil {
		return err
	}
	frame := newPublishFrame(w.perFrame, w.size, w.compressed)
	var took time.Duration
	used, err := r.costOf(func() error {
		begin := time.Now()
		err := publisher.publish(frame, w.count/w.perFrame, w.window)
		took = time.Since(begin)
		return cmp.Or(err, r.AwaitSnapshots(ctx))
	})
	if err != nil {
		return err
	}
	r.addCost("publish "+w.name, w.count, used.cpu, took)
	if err := reader.replay(name, w.count); err != nil { // waits for the follower to catch up
		return err
	}
	replayed := 0
	used, err = r.costOf(func() (err error) {
		replayed, err = r.keepReplaying(reader, name, w.count)
		return err
	})
	if err == nil {
		r.addCost("replay "+w.name, replayed, used.cpu, used.elapsed)
	}
	return err
}

func (r *streamRound) addCost(scenario string, messages int, cpu, took time.Duration) {
	n := float64(messages)
	r.table.add(scenario, r.name, figure{"CPU ns/message", float64(cpu) / n}, figure{"messages/s", n / took.Seconds()})
}

// keepReplaying repeats a replay for the length of a sample, and returns the number of messages.
func (r *streamRound) keepReplaying(reader *streamClient, name string, count int) (total int, err error) {
	for end := time.Now().Add(r.duration); err == nil && time.Now().Before(end); total += count {
		err = reader.replay(name, count)
	}
	return total, err
}

// loneMessages times the delivery on a follower of messages that no other entry follows.
func (r *streamRound) loneMessages(ctx context.Context) error {
	name, publisher, reader, err := r.open(ctx)
	if err != nil {
		return err
	}
	err = reader.subscribe(name)
	frame := newPublishFrame(1, 100, false)
	var sincePublish, sinceConfirm []float64
	for offset := 0; offset < 100 && err == nil; {
		time.Sleep(probePause)
		published := time.Now()
		if err := publisher.publish(frame, 1, 1); err != nil {
			return err
		}
		confirmed := time.Now()
		offset, err = reader.receive(offset)
		sincePublish = append(sincePublish, milliseconds(time.Since(published)))
		sinceConfirm = append(sinceConfirm, milliseconds(time.Since(confirmed)))
	}
	if err == nil {
		r.table.add("lone message", r.name, figure{"confirm to delivery p50, ms", median(sinceConfirm)},
			figure{"publish to delivery p50, ms", median(sincePublish)})
	}
	return err
}

// lightTraffic compares the latency of mainQueue on one follower before and during replays on the other.
func (r *streamRound) lightTraffic(ctx context.Context, name string, count int) error {
	reader, err := r.dialStream(ctx, r.follower)
	if err != nil {
		return err
	}
	url := r.AMQP[(r.follower+1)%systems.Size]
	alone, errAlone := probe(ctx, url, func() error { time.Sleep(r.duration); return nil })
	during, err := probe(ctx, url, func() error { _, err := r.keepReplaying(reader, name, count); return err })
	if err = cmp.Or(errAlone, err); err == nil {
		a, b := median(alone.delivery), median(during.delivery)
		r.table.add("light traffic", r.name, figure{"p50 alone, ms", a}, figure{"p50 in a replay, ms", b}, figure{"p50 ratio", b / a})
	}
	return err
}

// tenTimes replays a tenth of a stream and then all of it. It restarts the follower first, because the
// memory that publishing has freed would hide any growth.
func (r *streamRound) tenTimes(ctx context.Context, name string, count int) error {
	r.StopNode(r.follower)
	if err := r.Recover(ctx, mainQueue); err != nil {
		return err
	}
	reader, err := r.dialStream(ctx, r.follower)
	if err != nil {
		return err
	}
	pid := r.Processes()[r.follower]
	if err := reader.replay(name, count/10); err != nil { // warms up the new process
		return err
	}
	var ms, peak [2]float64
	for i, n := range []int{count / 10, count} {
		errReset := usage.ResetPeak(pid)
		begin := time.Now()
		err := reader.replay(name, n)
		ms[i] = milliseconds(time.Since(begin))
		resident, errPeak := usage.Peak(pid)
		if err := cmp.Or(err, errReset, errPeak); err != nil {
			return err
		}
		peak[i] = mebibytes(resident)
	}
	r.table.add("replay 1x and 10x", r.name, figure{"1x, ms", ms[0]}, figure{"10x, ms", ms[1]}, figure{"time, 10x/1x", ms[1] / ms[0]},
		figure{"1x, peak RSS, MiB", peak[0]}, figure{"10x, peak RSS, MiB", peak[1]})
	return nil
}
