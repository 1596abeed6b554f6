package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	loadgen "github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

// roundPause separates the rounds of --connect, so that the nodes have released the previous
// round's connections.
const roundPause = 2 * time.Second

func (b *bench) checkConnect() error {
	switch {
	case b.Connect < 1 || b.Connect > loadgen.MaxClients:
		return usageErrorf("--connect %d: must be between 1 and %d", b.Connect, loadgen.MaxClients)
	case b.Workload != "" || len(b.Against) > 0:
		return usageErrorf("--connect cannot be combined with --workload or --against")
	case b.Repeat < 1:
		return usageErrorf("--repeat %d: must be at least 1", b.Repeat)
	}
	return nil
}

// connect measures how long --connect clients take to connect at once. All rounds use one cluster.
func (b *bench) connect(ctx context.Context, std Streams) error {
	if err := b.checkConnect(); err != nil {
		return err
	}
	o := loadgen.ConnectOptions{Clients: b.Connect, Timeout: b.Timeout}
	var protocol loadgen.Protocol
	if b.Local != 0 {
		system, err := b.localSystem(false)
		if err != nil {
			return err
		}
		cluster, err := system.Start(ctx)
		if err != nil {
			return err
		}
		defer cluster.Stop()
		protocol, o.Servers = cluster.Protocol, cluster.Processes()
	} else {
		given, addresses, err := b.protocol()
		if err != nil {
			return err
		}
		protocol = given
		o.Servers, _ = usage.Listeners(addresses) // remote servers are not measured
	}
	var ok bool
	if o.Connector, ok = protocol.(loadgen.Connector); !ok {
		return errors.New("--connect is not available for this protocol")
	}
	rounds, err := b.connectRounds(ctx, o)
	switch {
	case len(rounds) == 0:
		return b.explain(err)
	case b.JSON:
		return errors.Join(printJSON(std.Out, map[string]any{"rounds": rounds}), b.explain(err))
	}
	return errors.Join(printConnectRounds(std.Out, rounds), b.explain(err))
}

// connectRounds returns the results of the rounds before the first failure.
func (b *bench) connectRounds(ctx context.Context, o loadgen.ConnectOptions) (rounds []loadgen.ConnectResult, err error) {
	for {
		r, err := loadgen.Connect(ctx, o)
		if err != nil {
			return rounds, err
		}
		if rounds = append(rounds, r); len(rounds) == b.Repeat {
			return rounds, nil
		}
		if !poll.Sleep(ctx, roundPause) {
			return rounds, ctx.Err()
		}
	}
}

func printConnectRounds(out io.Writer, rounds []loadgen.ConnectResult) error {
	t := newTable(out, "ROUND", "CLIENTS", "ALL OPEN MS", "P50 MS", "P99 MS", "RETRIES", "SERVER CPU MS", "RSS MIB")
	whole := func(f float64) string { return fmt.Sprintf("%.0f", f) }
	for i, r := range rounds {
		cpu, memory := "-", "-"
		if r.ServerResidentMiB > 0 {
			cpu, memory = whole(r.ServerCPUMS), whole(r.ServerResidentMiB)
		}
		t.row(i+1, r.Clients, whole(r.OpenMS.Max), whole(r.OpenMS.P50), whole(r.OpenMS.P99), r.Retries, cpu, memory)
	}
	err := t.flush()
	for i, r := range rounds {
		if r.FirstError != "" && err == nil {
			err = printLine(out, "round %d: first failed attempt: %s", i+1, r.FirstError)
		}
	}
	return err
}
