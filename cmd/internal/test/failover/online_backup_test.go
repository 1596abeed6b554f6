//go:build processes

package failover

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// backupMemoryMiB is the --memory of the nodes that take and load a large backup.
const backupMemoryMiB = 256

// backupSummary is a part of what warren backup verify --json prints.
type backupSummary struct{ Index, Messages, Bytes uint64 }

func (c *cluster) verifyBackup(file string) (s backupSummary) {
	c.t.Helper()
	out, err := command(warren, "", "backup", "verify", "--json", file)
	c.check(err)
	c.check(json.Unmarshal([]byte(out), &s))
	return s
}

// queueContents identifies a sequence of messages by their IDs and bodies.
type queueContents struct {
	messages uint64
	digest   [sha256.Size]byte
}

// contentsUpTo consumes a queue and describes the messages that log entries up to index published.
func (c *cluster) contentsUpTo(queue string, index uint64) (q queueContents) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Minute)
	defer cancel()
	ch, digest, left := c.Channel(), sha256.New(), c.Depth(queue)
	c.check(ch.Qos(ctx, 4096, false))
	consumer, err := ch.Consume(ctx, queue, client.ConsumeOptions{})
	c.check(err)
	var last [2]uint64
	for d, err := range consumer.All(ctx) {
		c.check(err)
		var id [2]uint64
		_, err = fmt.Sscanf(d.MessageID, "%d-%d", &id[0], &id[1])
		c.check(err)
		if err := d.AckAsync(); !errors.Is(err, client.ErrStaleDelivery) {
			c.check(err)
		}
		if d.Redelivered && cmp.Or(cmp.Compare(id[0], last[0]), cmp.Compare(id[1], last[1])) <= 0 {
			continue // an election caused the redelivery
		}
		if last = id; id[0] <= index {
			q.messages++
			digest.Write([]byte(d.MessageID))
			digest.Write(d.Body)
		}
		left--
		if left == 0 {
			break
		}
	}
	c.check(consumer.Cancel(ctx))
	digest.Sum(q.digest[:0])
	return q
}

// watchMemory returns a function that logs the nodes' peak resident memory, and checks it with -long.
func (c *cluster) watchMemory(during string) (report func()) {
	var samplers []*sampler
	for _, n := range c.nodes {
		samplers = append(samplers, n.sampleRSS())
	}
	return func() {
		var peak int64
		for _, s := range samplers {
			peak = max(peak, s.Peak())
		}
		c.t.Logf("%s: peak RSS of a node %d MiB of %d MiB", during, peak>>20, backupMemoryMiB)
		if *long && peak > backupMemoryMiB<<20 {
			c.t.Errorf("%s: a node exceeded --memory", during)
		}
	}
}

// A backup under 5,000 messages/s, restored into one node and into five, holds exactly the messages
// up to its index. With -long, the backlog is 1 GiB; -messages sets its size in KiB.
func TestOnlineBackupEqualsTheStateAtItsIndex(t *testing.T) {
	overlap(t)
	backlog, memory := messagesOr(2048), fmt.Sprintf("--memory=%dMiB", backupMemoryMiB)
	if *long {
		backlog = messagesOr(1 << 20)
	}
	source, file := startCluster(t, 3, memory), filepath.Join(t.TempDir(), "warren.backup")
	source.Declare("backlog", "live")
	source.publishBacklog(t.Context(), "backlog", backlog, 1024, 1)
	load := source.startLoad("", "live", 2, 2500, 1)
	load.AwaitConfirms(500, minTimeout)
	report, confirmed, began := source.watchMemory("backup"), load.Confirmed(), time.Now()
	source.Shell(warren).Run("backup", "--to", file)
	took := time.Since(began)
	rate := float64(load.Confirmed()-confirmed) / took.Seconds()
	report()
	load.AwaitConfirms(500, minTimeout)
	load.Stop()
	held := source.verifyBackup(file)
	t.Logf("backup: %d MiB in %.1f s under %.0f messages/s", held.Bytes>>20, took.Seconds(), rate)

	want := map[string]queueContents{}
	for _, queue := range []string{"backlog", "live"} {
		want[queue] = source.contentsUpTo(queue, held.Index)
	}
	if live := want["live"].messages; live < uint64(confirmed) || held.Messages != uint64(backlog)+live {
		t.Fatalf("the backup has %d messages; %d + %d were confirmed before it, and %d + %d up to its index",
			held.Messages, backlog, confirmed, backlog, live)
	}
	source.discard()

	for _, size := range []int{1, 5} {
		target := startCluster(t, size, memory)
		report, began := target.watchMemory("restore into "+strconv.Itoa(size)), time.Now()
		target.Shell(warren).Run("restore", "--from", file)
		t.Logf("restore into %d: %.1f s", size, time.Since(began).Seconds())
		target.AwaitConverged()
		report()
		for queue, contents := range want {
			if got := target.contentsUpTo(queue, ^uint64(0)); got != contents {
				t.Errorf("queue %s on %d nodes: got %v, want %v", queue, size, got, contents)
			}
		}
		target.discard()
	}
}

// discard frees the CPU and the disk space of a cluster that the test no longer needs.
func (c *cluster) discard() {
	for _, n := range c.nodes {
		n.Kill()
		c.check(os.RemoveAll(n.dir))
	}
}

// Workload w2 loses nothing while backups run. With -long, the backlog is 1 GiB, and w2 must keep
// 70% of the rate that it has in the alternating rounds without a backup.
func TestOnlineBackupBesideW2(t *testing.T) {
	backlog, rounds, duration := messagesOr(2048), 1, "300ms"
	if *long {
		backlog, rounds, duration = messagesOr(1<<20), 3, "10s"
	}
	c, file := startCluster(t, 3, fmt.Sprintf("--memory=%dMiB", backupMemoryMiB)), filepath.Join(t.TempDir(), "warren.backup")
	c.Declare("backlog")
	c.publishBacklog(t.Context(), "backlog", backlog, 1024, 1)
	shell := c.Shell(warren)
	w2 := func() float64 {
		var r bench.Result
		out, err := exec.Command(warren, append([]string{"bench", "--workload", "w2", "--duration", duration, "--json"}, shell.flags...)...).Output()
		if err = errors.Join(err, json.Unmarshal(out, &r)); err != nil || r.Lost+r.Errors > 0 {
			t.Errorf("bench: %v: %s", err, out)
		}
		return r.ConsumedPerSecond
	}
	var alone, beside float64
	report := c.watchMemory("w2 and backups")
	for range rounds {
		without, result := w2(), make(chan float64, 1)
		go func() { result <- w2() }()
		for again := true; again; again = len(result) == 0 {
			if _, err := shell.Try("", "backup", "--to", file); err != nil {
				t.Error(err)
			}
		}
		with := <-result
		t.Logf("w2: %.0f messages/s alone, %.0f during a backup", without, with)
		alone, beside = alone+without, beside+with
	}
	report()
	t.Logf("w2 keeps %.0f%% of its rate", 100*beside/alone)
	if *long && beside < 0.7*alone {
		t.Error("want at least 70%")
	}
}

// Killing the client or the leader leaves the cluster empty, and the restore can be repeated. The
// target requires TLS and has its own administrator, who can still log in afterwards.
func TestInterruptedRestoreChangesNothing(t *testing.T) {
	overlap(t)
	source := startCluster(t, 1)
	source.Declare("q")
	source.publishBacklog(t.Context(), "q", 4096, 1024, 1)
	file, err := exec.Command(warren, "backup", "--to", "-", "--servers", source.Servers()[0], "--timeout", "1m").Output()
	source.check(err)
	want := source.contentsUpTo("q", ^uint64(0))
	source.discard()

	c, a := newCluster(t, 3, adminFlags...), newAuthority(t)
	a.Install(c.nodes...)
	c.access = localcluster.Access{User: adminUser, Password: adminPassword, TLS: a.Trust()}
	c.Start(c.nodes...)
	c.Ready()
	shell := c.Shell(warren, "--tls-ca", a.path("ca.pem"))
	var leader *node // the node that runs the latest restore
	attempts := map[*node]int{}
	interrupt := func(cause func(restore *exec.Cmd)) string {
		output := new(bytes.Buffer)
		restore := exec.CommandContext(t.Context(), warren, append([]string{"restore", "--from", "-"}, shell.flags...)...)
		restore.Stderr = output
		input, err := restore.StdinPipe()
		c.check(errors.Join(err, restore.Start()))
		_, err = input.Write(file[:len(file)/2])
		c.check(err)
		await(t, minTimeout, "the restore to start", func() error {
			for _, n := range c.nodes {
				log, _ := os.ReadFile(n.process.Log())
				if started := bytes.Count(log, []byte("restore started")); started > attempts[n] {
					leader, attempts[n] = n, started
					return nil
				}
			}
			return errors.New("no node has logged it")
		})
		cause(restore)
		_, _ = input.Write(file[len(file)/2 : len(file)-1])
		if restore.Wait() == nil {
			t.Fatalf("the restore succeeded: %s", output)
		}
		if queues := shell.Run("list", "queues", "--json"); strings.TrimSpace(queues) != "[]" {
			t.Fatalf("the cluster has queues after an interrupted restore: %s", queues)
		}
		return output.String()
	}
	interrupt(func(restore *exec.Cmd) { c.check(restore.Process.Kill()) })
	if output := interrupt(func(*exec.Cmd) { leader.Kill() }); !strings.Contains(output, "nothing was restored") {
		t.Errorf("after the leader was killed, the command printed %q", output)
	}

	follower, corrupt := c.Followers()[0].addr.http, bytes.Clone(file)
	corrupt[len(file)/4] ^= 1
	_, err = shell.Try(string(corrupt), "restore", "--from", "-", "--http", follower)
	expectRefusal(t, "a corrupt backup from a pipe", err, "nothing was restored")
	_, err = shell.Try(string(file), "restore", "--from", "-", "--http", follower)
	c.check(err)
	copied := filepath.Join(t.TempDir(), "warren.backup")
	shell.Run("backup", "--to", copied)
	if got := c.contentsUpTo("q", ^uint64(0)); got != want || c.verifyBackup(copied).Messages != want.messages {
		t.Errorf("got %v, want %v in the cluster and in its backup", got, want)
	}
}
