package simulation

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/fsm"
)

// The ledger proves nothing about a removal that the workload does not reach.
func TestAccountingCoverage(t *testing.T) {
	const maxSeeds = 24
	missing := slices.Concat(finalReasons, firstTrashReasons, []string{"dead_letter_unroutable", "delayed_unroutable", "exchange_deleted",
		"shovel_unroutable", "over_limit", "transient", "selected", "confirmed", "acknowledged", "forwarded", "restored",
		"restored as scheduled", "trash requested", "trash ended", "samples"})
	for seed := *first; seed < *first+maxSeeds && len(missing) > 0; seed++ {
		r := simulate(t, seed, func(c *Cluster) { c.nativeOnly = true })
		if len(r.Violations) > 0 {
			t.Fatalf("seed %d, violations:\n%s", seed, strings.Join(r.Violations, "\n"))
		}
		missing = slices.DeleteFunc(missing, func(what string) bool { return r.accounted[what] > 0 })
	}
	if len(missing) > 0 {
		t.Errorf("%d seeds did not reach %q", maxSeeds, missing)
	}
}

// The ledger must detect a fault that affects one message.
func TestPlantedFaultsOfAccounting(t *testing.T) {
	t.Run("silent removal", func(t *testing.T) {
		plantOnce(t, "silent removal", false, func(_ uint64, at slot, _ heldCopy) fsm.Command {
			return &fsm.Settle{Queue: at.number, Kind: fsm.Acknowledge, Runs: []fsm.Run{{From: at.sequence, To: at.sequence}}}
		})
	})
	t.Run("queued and trashed", func(t *testing.T) {
		plantOnce(t, "both queued and trashed", true, func(vhost uint64, _ slot, c heldCopy) fsm.Command {
			return &fsm.Enqueue{Queue: c.queue, Messages: []fsm.Publish{{Vhost: vhost, Body: history.Small(c.message, 0)}}}
		})
	})
}

// plantOnce has the leader log one command that no client has sent, for a queued or a trashed copy.
func plantOnce(t *testing.T, violation string, trashed bool, fault func(vhost uint64, at slot, c heldCopy) fsm.Command) {
	harm := func(ctx context.Context, n *Nemesis) {
		for ; ctx.Err() == nil; pause(ctx, time.Second) {
			leader := n.cluster.Server(n.cluster.Leader())
			held, _ := readHoldings(leader.Machine())
			for at, c := range held {
				if c.trashed == trashed {
					v, _ := leader.Machine().Vhost(accountedVhost)
					var b fsm.Batch
					b.Begin(leader.Node().Leadership().Term, 0, 0, 0)
					b.Append(fault(v.Number, at, c))
					leader.Node().Propose(b.Finish(), func(error) {})
					return
				}
			}
		}
	}
	expectDetected(t, violation, func(c *Cluster) { c.Harm = harm })
}
