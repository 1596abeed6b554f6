package archive

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"
)

// checkInterval is how often the archiver checks that the store still has the current chain.
const checkInterval = 5 * time.Minute

// maintain waits until a check is due, checks the store, and prunes it once after each base.
func (a *Archiver) maintain(ctx context.Context) error {
	began := time.Now()
	v, err := a.spool.wait(ctx, func(v view) bool {
		return v.Chain != "" && v.Base.StoredSequence > 0 && (a.checkDue.Load() || time.Since(began) >= checkInterval)
	})
	if err != nil {
		return err
	}
	a.checkDue.Store(false)
	v = a.spool.view()
	newest, err := a.checkStore(ctx, v)
	if err == nil && newest != a.prunedAt {
		// Older objects that are uploaded later need another pruning.
		late := slices.ContainsFunc(v.waiting[logKind], func(o object) bool { return o.chain != v.Chain || o.sequence < newest.sequence })
		if err = a.prune(ctx, v, newest); err == nil && !late {
			a.prunedAt = newest
		}
	}
	if err != nil {
		a.checkDue.Store(true)
	}
	return err
}

// checkStore returns the chain's newest stored base. It ends the chain unless the store and the spool
// hold that base and exactly the log since.
func (a *Archiver) checkStore(ctx context.Context, v view) (newest object, err error) {
	if v.Chain == "" || v.Base.StoredSequence == 0 {
		return newest, errChainEnded
	}
	var c Chain
	from := v.Base.StoredSequence
	if err := visitObjects(ctx, a.config.Store, v.Chain.prefix(), v.Chain.before(from), c.add); err != nil {
		return newest, err
	}
	for _, o := range v.waiting[logKind] {
		if o.chain == v.Chain {
			c.add(o)
		}
	}
	c.findRanges()
	cause := "objects of the chain are missing or repeated in the store"
	if len(c.logs) > 0 && c.logs[len(c.logs)-1].sequence > a.spool.view().Log.Sequence {
		cause = "the store has objects that a copy of the state directory has written"
	} else if len(c.bases) > 0 && from+uint64(len(c.consecutiveLogs(from))) > v.Log.Sequence {
		return c.bases[len(c.bases)-1], nil
	}
	if err := a.endChain(v.Chain, cause); err != nil {
		return newest, err
	}
	return newest, errChainEnded
}

// prune deletes what precedes the newest base that is older than Keep, in the archiver's own chains.
// The age must hold by both the cluster's and the archiver's clock.
func (a *Archiver) prune(ctx context.Context, v view, newest object) error {
	cutoff := slices.MinFunc([]time.Time{newest.Time, time.Now()}, time.Time.Compare).Add(-a.config.Keep)
	var gone []ownChain
	found := false // that base is in a later chain
	for _, own := range slices.Backward(v.Chains) {
		var c Chain
		if err := visitObjects(ctx, a.config.Store, own.ID.prefix(), "", c.add); err != nil {
			return err
		}
		c.findRanges()
		if !found && own.FirstBase > 0 {
			kept, from := 0, own.FirstBase
			for i := 0; a.config.Keep > 0 && i < len(c.bases) && !c.bases[i].Time.After(cutoff); i++ {
				kept, from, found = i, c.bases[i].sequence, true
			}
			c.bases, c.logs = c.bases[:kept], c.logs[:findSequence(c.logs, from)]
		} else if !slices.ContainsFunc(v.waiting[logKind], func(o object) bool { return o.chain == own.ID }) {
			gone = append(gone, own)
		}
		for _, o := range slices.Concat(c.bases, c.logs) {
			if err := cmp.Or(a.config.Store.Delete(ctx, o.name()), ctx.Err()); err != nil {
				return err
			}
		}
		if len(c.bases)+len(c.logs) > 0 {
			a.config.Logger.Info("pruned the archive", "chain", own.ID, "bases", len(c.bases), "log_objects", len(c.logs))
		}
	}
	for _, own := range gone {
		_ = os.Remove(a.spool.objects.Path(string(own.ID))) // an empty directory
	}
	return a.spool.update(v.Chain, func(v *view) {
		v.Chains = slices.DeleteFunc(slices.Clone(v.Chains), func(c ownChain) bool { return slices.Contains(gone, c) })
	})
}
