package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
)

// cpu is the check for pauses of a node's process.
const cpu = "CPU"

// minSyncs is the smallest divisor of the recent mean that is judged, so that one slow fsync of an
// idle node does not count as a slow disk.
const minSyncs = 10

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func starved(d httpapi.Diagnostics) bool {
	return d.LastMinute != nil && d.LastMinute.PausedSeconds > 0
}

func judgeCPU(d httpapi.Diagnostics) Result {
	switch {
	case d.LastMinute == nil:
		return Skip("the node's release does not report it", cpu)[0]
	case starved(d):
		return Found(cpu, "paused or starved of CPU for %.1f s in the last minute", d.LastMinute.PausedSeconds).
			As(Warn, "pauses delay confirms and cause elections; raise the CPU limit, move other work off the host, "+
				"and check for swapping")
	}
	return Found(cpu, "no pause in the last minute")
}

// recentSyncs returns the most recent fsyncs that a node's release reports, and names their period.
func recentSyncs(d httpapi.Diagnostics) (n uint64, total float64, period string) {
	if d.LastMinute == nil {
		return d.Syncs, d.SyncSeconds, "since the node started"
	}
	return d.LastMinute.Syncs, d.LastMinute.SyncSeconds, "in the last minute"
}

func (c Cluster) judgeSyncs(d httpapi.Diagnostics) Result {
	n, total, period := recentSyncs(d)
	if n == 0 {
		return Skip("no fsync "+period, Fsync)[0]
	}
	r := JudgeFsync(seconds(total/float64(max(n, minSyncs))),
		fmt.Sprintf("mean %s of %d fsyncs %s", Milliseconds(seconds(total/float64(n))), n, period))
	if r.Status != OK && slices.ContainsFunc(c.Diagnostics, starved) { // the nodes may share a host
		r.Remedy = "this time includes waits for a CPU; end the CPU starvation before you judge the disk"
	}
	return r
}

// delayProblems returns at most one problem for CPU starvation and one for slow fsyncs, each with the
// figures of all affected nodes.
func (c Cluster) delayProblems() (list []httpapi.Problem) {
	add := func(summary, runbook string, judge func(httpapi.Diagnostics) Result, figure func(httpapi.Diagnostics) string) {
		p := httpapi.Problem{Severity: httpapi.Warning, Runbook: runbook}
		var figures []string
		for _, d := range c.Diagnostics {
			r := judge(d)
			if r.Status == Fail {
				p.Severity = httpapi.Critical
			}
			if r.Status == Warn || r.Status == Fail {
				p.Nodes, p.Advice = append(p.Nodes, d.NodeID), r.Remedy
				figures = append(figures, "node "+d.NodeID+" "+figure(d))
			}
		}
		if figures != nil {
			p.Summary = summary + ": " + strings.Join(figures, ", ")
			list = append(list, p)
		}
	}
	add("paused or starved of CPU in the last minute", "a-node-is-starved-of-cpu", judgeCPU,
		func(d httpapi.Diagnostics) string { return fmt.Sprintf("for %.1f s", d.LastMinute.PausedSeconds) })
	add(Fsync+" in the last minute", "slow-confirms", c.judgeSyncs, describeSyncs)
	return list
}

func describeSyncs(d httpapi.Diagnostics) string {
	n, total, period := recentSyncs(d)
	text := "averages " + Milliseconds(seconds(total/float64(n)))
	if d.LastMinute == nil {
		text += " (" + period + ")"
	}
	return text
}
