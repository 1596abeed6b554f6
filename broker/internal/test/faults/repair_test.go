package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/simulation"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

// Without -all, the test tries sampledRepairs corruptions. With -all, it corrupts each file at
// offsetsPerFile offsets.
const (
	sampledRepairs = 24
	offsetsPerFile = 4
)

// repairTimeout is how long, in virtual time, a node may take to recover.
const repairTimeout = 3 * time.Minute

// logBuffer collects the nodes' logs. It is safe for concurrent use.
type logBuffer struct {
	mu  sync.Mutex // guards buf
	buf bytes.Buffer
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if *verbose {
		_, _ = os.Stderr.Write(b)
	}
	return l.buf.Write(b)
}

// take returns the output logged since the previous call.
func (l *logBuffer) take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.buf.Reset()
	return l.buf.String()
}

// loadedCluster is a simulated cluster of three nodes under traffic.
type loadedCluster struct {
	*traffic
	log *logBuffer
}

func newLoadedCluster() (*loadedCluster, error) {
	log := &logBuffer{}
	c := simulation.NewCluster(1, slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelInfo})))
	for i := range simulation.Nodes {
		if err := c.Start(i); err != nil {
			return nil, err
		}
	}
	t, err := startTraffic(c)
	return &loadedCluster{t, log}, err
}

// eventually polls condition and returns false if it does not hold within repairTimeout.
func eventually(condition func() bool) bool {
	for late := time.Now().Add(repairTimeout); !condition(); <-time.After(50 * time.Millisecond) {
		if time.Now().After(late) {
			return false
		}
	}
	return true
}

// unhealthy returns "" if all three nodes are caught-up voters with intact, equal states. Otherwise
// it returns the reason.
func (t *loadedCluster) unhealthy() (why string) {
	c := t.cluster
	leader := c.Leader()
	if len(c.Up()) < simulation.Nodes || leader < 0 {
		return fmt.Sprintf("nodes %v are up, the leader is %d", c.Up(), leader)
	}
	voters := c.Server(leader).Node().Voters()
	lowest := ^uint64(0)
	for i := range simulation.Nodes {
		s := c.Server(i)
		if self := s.Node().Self().Server; len(voters) != simulation.Nodes || !slices.Contains(voters, self) {
			return fmt.Sprintf("the voters are %v, want three including %s", voters, self)
		}
		if err, ended := c.Ended(i); ended {
			return fmt.Sprintf("node %d exited: %v", i+1, err)
		}
		corrupt, missing := s.Machine().Damaged()
		if missing || len(corrupt) > 0 || s.Node().Quarantined() || !s.Node().CaughtUp() {
			return fmt.Sprintf("node %d: corrupt %v, missing %t, quarantined %t, caught up %t", i+1, corrupt, missing, s.Node().Quarantined(), s.Node().CaughtUp())
		}
		index, _ := s.Machine().Hash()
		lowest = min(lowest, index)
	}
	var first uint64
	for i := range simulation.Nodes {
		hash, known := c.Server(i).Machine().HashAt(lowest)
		if i == 0 {
			first = hash
		}
		if !known || hash != first {
			return fmt.Sprintf("at index %d, node %d has hash %x (known: %t), node 1 has %x", lowest, i+1, hash, known, first)
		}
	}
	return ""
}

// corrupt corrupts a file of a crashed node, restarts the node and waits until the cluster is
// healthy. It returns the error or log line that an operator would see, or "nothing".
func (t *loadedCluster) corrupt(i int, corruption vfstest.Rot) (report string, err error) {
	c := t.cluster
	_ = t.log.take()
	if err := corruption.Do(c.Disk(i)); err != nil {
		return "", err
	}
	report = "nothing"
	if err := c.Start(i); err != nil {
		if !strings.Contains(err.Error(), corruption.File) {
			return "", fmt.Errorf("the node refused to start without naming the file: %w", err)
		}
		report = "the node refused to start: " + err.Error()
		c.Wipe(i) // the remedy that the error recommends
		if err := c.Start(i); err != nil {
			return report, err
		}
	}
	if !eventually(func() bool { return t.unhealthy() == "" }) {
		return report, errors.New(t.unhealthy())
	}
	if err := t.verifyKept(i); err != nil && !fsm.Unreadable(err) {
		return report, err
	} else if err != nil { // a corrupt body is detected and repaired when it is read
		report = err.Error()
		if !eventually(func() bool { err = t.verifyKept(i); return err == nil && t.unhealthy() == "" }) {
			return report, errors.Join(err, errors.New(t.unhealthy()))
		}
	}
	for line := range strings.Lines(t.log.take()) {
		if strings.Contains(line, fmt.Sprintf("host=n%d", i+1)) && strings.Contains(line, corruption.File) && !strings.Contains(line, "level=INFO") {
			return line, nil
		}
	}
	if mustName.MatchString(corruption.File) && report == "nothing" {
		return report, errors.New("no log line names the corrupt file")
	}
	return report, nil
}

// mustName matches the files whose corruption the node must always report by name, because it reads
// them in full at every start.
var mustName = regexp.MustCompile(`^data/(identity|snapshots/[0-9-]+/meta)$`)

// verifyKept compares a node's copy of the queue that is never consumed with the confirmed
// messages.
func (t *loadedCluster) verifyKept(i int) error {
	want := t.confirmed()
	m := t.cluster.Server(i).Machine()
	if !eventually(func() bool { q, _ := m.Queue(1, keptQueue); return int(q.Messages) >= len(want) }) {
		return fmt.Errorf("node %d lacks confirmed messages", i+1)
	}
	q, _ := m.Queue(1, keptQueue)
	out, _, err := m.Read(q.Number, 1, len(want), 1<<30, nil)
	if err != nil {
		return fmt.Errorf("node %d: %w", i+1, err)
	}
	for n, msg := range out {
		if string(msg.Body) != want[n] {
			return fmt.Errorf("node %d: message %d is %.40q, want %.40q", i+1, n, msg.Body, want[n])
		}
	}
	if len(out) != len(want) {
		return fmt.Errorf("node %d has %d messages, want %d", i+1, len(out), len(want))
	}
	return nil
}

// finish stops publishing, drains liveQueue, stops the nodes and returns all violations.
func (t *loadedCluster) finish() []string {
	t.stopPublishing()
	eventually(func() bool { return len(t.missing()) == 0 })
	problems := t.violations()
	if m := t.missing(); len(m) > 0 {
		problems = append(problems, fmt.Sprintf("confirmed but lost: %v", m))
	}
	for i := range simulation.Nodes {
		if err := t.verifyKept(i); err != nil {
			problems = append(problems, err.Error())
		}
	}
	t.stopConsuming()
	t.cancelPublish()
	for i := range simulation.Nodes {
		if err := t.cluster.Stop(i); err != nil {
			problems = append(problems, err.Error())
		}
	}
	t.done.Wait()
	t.cluster.Wait()
	return problems
}

var numbers = regexp.MustCompile(`[0-9a-f]{8,}|\d+`)

// TestCorruptNodeIsRepaired crashes each of three nodes in turn under traffic, corrupts one of its
// files and restarts it. The node must be repaired from its peers and name the file if the
// corruption had any effect. All nodes must end with the same state, and no message may be lost or
// altered.
func TestCorruptNodeIsRepaired(t *testing.T) {
	began, tried, named := time.Now(), 0, 0
	reports := map[string]int{}
	synctest.Test(t, func(t *testing.T) {
		c, err := newLoadedCluster()
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			for _, problems := range c.finish() {
				t.Error(problems)
			}
		}()
		<-time.After(10 * time.Second) // accumulates snapshots and a log after them
		offsets, rounds := int64(1), sampledRepairs
		if *all {
			offsets, rounds = offsetsPerFile, 0
		}
		for round := 0; round < max(rounds, 1); round++ {
			victim := round % simulation.Nodes
			c.cluster.Crash(victim, 0)
			corruptions, err := vfstest.Rots(c.cluster.Disk(victim), "data", offsets)
			if err != nil {
				t.Error(err)
				return
			}
			if *all && rounds == 0 {
				rounds = len(corruptions)
			}
			corruption := corruptions[round*len(corruptions)/rounds%len(corruptions)]
			report, err := c.corrupt(victim, corruption)
			tried++
			if err != nil {
				t.Errorf("node %d, %v: %v (%s)", victim+1, corruption, err, report)
				return
			}
			if report != "nothing" {
				named++
			}
			reports[fmt.Sprintf("%s %s: %t", numbers.ReplaceAllString(corruption.File, "N"), corruption.What, report != "nothing")]++
		}
	})
	t.Logf("%d corruptions in %v: %d reported, the rest had no effect", tried, time.Since(began).Round(time.Millisecond), named)
	if named == 0 {
		t.Error("no corruption was reported")
	}
	var all []string
	for report, n := range reports {
		all = append(all, fmt.Sprintf("%4d %s", n, report))
	}
	slices.Sort(all)
	t.Log("named:\n" + strings.Join(all, "\n"))
}

// backlogMessages is the length of the queue whose message files are corrupted on the leader.
const backlogMessages = 60

// TestCorruptMessageFilesOnLeader corrupts bodies in the message files of a running leader. A
// consumer must still receive every message, intact and in order, from this leader or the next.
func TestCorruptMessageFilesOnLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := newLoadedCluster()
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			for _, problems := range c.finish() {
				t.Error(problems)
			}
		}()
		ctx, cancel := context.WithTimeout(context.Background(), repairTimeout)
		defer cancel()
		conn, ch, err := dial(ctx, c.cluster, "d1")
		if err != nil {
			t.Error(err)
			return
		}
		defer drop(conn)
		if _, err = ch.DeclareQueue(ctx, client.Queue{Name: "deep", Durable: true}); err != nil {
			t.Error(err)
			return
		}
		for n := range backlogMessages {
			if _, err := ch.Publish(ctx, "", "deep", client.Message{Body: []byte("deep " + bodyText(n))}); err != nil {
				t.Error(err)
				return
			}
		}
		leader := c.cluster.Leader()
		for i := range simulation.Nodes {
			_ = c.cluster.Server(i).Node().Snapshot()
		}
		corrupted := 0
		for n := 3; n < backlogMessages; n += 7 {
			corrupted += corruptText(t, c.cluster.Disk(leader), "data/messages", "deep "+bodyText(n))
		}
		if corrupted == 0 {
			t.Error("no message file contains the bodies")
		}
		_ = c.log.take()
		consumer, err := ch.Consume(ctx, "deep", client.ConsumeOptions{})
		if err != nil {
			t.Error(err)
			return
		}
		for next := 0; next < backlogMessages; {
			select {
			case d := <-consumer.Deliveries():
				if string(d.Body) == "deep "+bodyText(next) {
					next++
				} else if n, ok := parseBody(bytes.TrimPrefix(d.Body, []byte("deep "))); !ok || n > next || !d.Redelivered {
					t.Errorf("got %.40q, want message %d", d.Body, next)
					return
				}
				_ = d.Ack(ctx)
			case <-ctx.Done():
				t.Errorf("message %d was not delivered: %s", next, c.unhealthy())
				return
			}
		}
		if log := c.log.take(); !strings.Contains(log, "is corrupt at offset") {
			t.Error("the corruption was not logged")
		}
		if !eventually(func() bool { return c.unhealthy() == "" }) {
			t.Error(c.unhealthy())
		}
	})
}

// corruptText flips a bit of text in each file under dir that contains it, and returns the number
// of such files.
func corruptText(t *testing.T, disk *vfs.Mem, dir, text string) (corrupted int) {
	files, err := vfstest.Walk(disk, dir)
	if err != nil {
		t.Error(err)
	}
	for _, name := range files {
		f, err := disk.OpenFile(name, os.O_RDONLY, 0)
		if err != nil {
			t.Error(err)
			continue
		}
		data, err := io.ReadAll(f)
		_ = f.Close()
		if err != nil {
			t.Error(err)
		}
		if at := bytes.Index(data, []byte(text)); at >= 0 {
			if err := vfs.FlipBit(disk, name, 8*int64(at+20)); err != nil {
				t.Error(err)
			}
			corrupted++
		}
	}
	return corrupted
}
