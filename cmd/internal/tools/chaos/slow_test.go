package chaos

import (
	"context"
	"flag"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

var executable = flag.String("warren", "", "absolute path of the binary for BenchmarkSlowLeader")

// BenchmarkSlowLeader slows the leader of three processes. It compares the median confirm of AMQP
// publishers on the other nodes, 16 to 20 s later, with the median before.
func BenchmarkSlowLeader(b *testing.B) {
	if *executable == "" {
		b.Skip("needs -warren")
	}
	for name, s := range map[string]slowness{
		"fsync=200ms": {fsync: 200 * time.Millisecond},
		"links=100ms": {roundTrip: 200 * time.Millisecond},
		"links=250ms": {roundTrip: 500 * time.Millisecond},
		"loss=10%":    {loss: 10},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				measureSlowLeader(b, s)
			}
		})
	}
}

func measureSlowLeader(b *testing.B, s slowness) {
	must := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
	defer cancel()
	r, err := open(ctx, Options{Executable: *executable, Loopback: s.loss == 0, Log: io.Discard})
	must(err)
	defer r.close(ctx, nil)
	must(r.declareSteady(ctx))
	leader := r.cluster.leader(ctx)
	if leader < 0 || s.loss > 0 && !r.cluster.net.CanLose() {
		b.Fatal("the cluster has no leader, or its network needs nft to lose packets")
	}
	var sessions []clients.Session
	for _, url := range slices.Delete(r.cluster.urls(), leader, leader+1) {
		session, err := (&clients.AMQP{Dial: r.cluster.net.Dial, URLs: []string{url}}).Open(ctx, "publisher", nil)
		must(err)
		defer session.Close(ctx)
		sessions = append(sessions, session)
	}
	publishUntil := func(end time.Time) Summary {
		var confirms durations
		for i := 0; time.Now().Before(end); i++ {
			began := time.Now()
			pending, ok := sessions[i%len(sessions)].Publish(ctx, clients.Publish{Key: r.queues[0].name})
			if !ok {
				b.Fatal("a connection to a healthy node was closed")
			}
			if outcome, err := pending.Wait(ctx); outcome != clients.Confirmed {
				b.Fatalf("a publish was not confirmed: %v", err)
			}
			confirms.add(time.Since(began))
			poll.Sleep(ctx, 5*time.Millisecond)
		}
		return confirms.summary()
	}
	before := publishUntil(time.Now().Add(5 * time.Second))
	must(r.cluster.slow(s, leader))
	slowed := time.Now()
	during := publishUntil(slowed.Add(16 * time.Second))
	after := publishUntil(slowed.Add(20 * time.Second))
	must(r.cluster.endSlowness())
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(before.Median, "before-ms")
	b.ReportMetric(during.Max, "longest-ms")
	b.ReportMetric(after.Median/before.Median, "median-ratio")
	b.ReportMetric(after.P90/before.P90, "p90-ratio")
}
