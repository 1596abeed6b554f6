//go:build processes

package failover

import (
	"strconv"
	"testing"
	"time"
)

// A node stays within its memory limit while it accepts a backlog larger than that limit and
// delivers it to two consumers, exactly once and in order. With -long, the publish rate may not
// drop by more than 20%.
func TestBacklogMemory(t *testing.T) {
	messages, limit, args := 150_000, int64(160<<20), []string{"--snapshot-log-bytes", "8MiB"}
	if *long {
		messages, limit, args = 3_000_000, 768<<20, nil
	}
	messages = messagesOr(messages)
	size := 1024
	if *sizeFlag > 0 {
		size = *sizeFlag
	}
	procsFile := memoryCgroup(t, limit)
	c := newCluster(t, 1, append(args, "--memory", strconv.FormatInt(limit*6/10>>20, 10)+"MiB")...)
	n := c.nodes[0]
	n.Start()
	if procsFile != "" {
		n.joinCgroup(procsFile)
	}
	n.Ready()
	resident := n.sampleRSS()
	ctx, stop := n.processContext()
	defer stop()
	c.Declare("backlog")
	checkMemory := func(what string) {
		t.Helper()
		peak := resident.Peak()
		t.Logf("%s: peak resident memory %d MiB, limit %d MiB (cgroup: %v), %d MiB of message files, %d MiB of log", what, peak>>20, limit>>20,
			procsFile != "", n.bytesUnder("messages")>>20, n.bytesUnder("log")>>20)
		if peak > limit {
			t.Errorf("%s: peak resident memory was %d MiB, want at most %d", what, peak>>20, limit>>20)
		}
	}

	rates, _ := c.publishBacklog(ctx, "backlog", messages, size, 10)
	checkMemory("published")
	t.Logf("published %d messages of %d bytes; messages per second in each tenth: %.0f", messages, size, rates)
	if first, last := (rates[0]+rates[1])/2, (rates[8]+rates[9])/2; *long && last < 0.8*first {
		t.Errorf("the publish rate ended at %.0f messages per second, down from %.0f", last, first)
	}

	began := time.Now()
	c.startDrain(ctx, "backlog", messages, 2).Wait()
	checkMemory("drained")
	t.Logf("two consumers drained the queue at %.0f messages per second", float64(messages)/time.Since(began).Seconds())
}
