package archive

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"
)

// How often the archiver checks that the store still has the newest base, and also all the log since.
const (
	baseCheckInterval = 10 * time.Second
	checkInterval     = 5 * time.Minute
)

// maintenance is what maintain remembers.
type maintenance struct {
	checked time.Time
	newest  object // the newest base at that time
	pruned  object // the newest base at the last pruning
}

// checkAtStart lets a chain begin at once in a store that lacks the current one, as after a change of the
// store. It precedes the uploads, which would leave a log without a base there.
func (a *Archiver) checkAtStart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	beginNow := func(v *view) { v.Started = time.Time{} }
	if v := a.spool.view(); v.Chain != "" && v.Log.Sequence > 0 && a.config.LogEvery == 0 {
		_ = a.endChain(v.Chain, "--log-every is now 0", beginNow) // otherwise Verify reports the stopped log
	}
	_, _ = a.checkStore(ctx, a.spool.view(), beginNow) // maintain repeats it
}

// maintain waits until a check is due, checks the store, and prunes it once after each base.
func (a *Archiver) maintain(ctx context.Context) error {
	began := time.Now()
	_, err := a.spool.wait(ctx, func(v view) bool {
		return v.Chain != "" && v.Base.StoredSequence > 0 && (a.checkDue.Load() || time.Since(began) >= baseCheckInterval)
	})
	if err != nil {
		return err
	}
	m := &a.maintenance
	if !a.checkDue.Swap(false) && time.Since(m.checked) < checkInterval {
		if found, err := a.config.Store.Has(ctx, m.newest.name()); found || err != nil {
			return err
		}
	}
	v := a.spool.view()
	newest, err := a.checkStore(ctx, v, func(*view) {})
	m.checked, m.newest = time.Now(), newest
	if err == nil && newest != m.pruned {
		// Older objects that are uploaded later need another pruning.
		late := slices.ContainsFunc(v.waiting[logKind], func(o object) bool { return o.chain != v.Chain || o.sequence < newest.sequence })
		if err = a.prune(ctx, v, newest); err == nil && !late {
			m.pruned = newest
		}
	}
	if err != nil {
		a.checkDue.Store(true)
	}
	return err
}

// checkStore returns the chain's newest stored base. It ends the chain unless the store and the spool
// hold that base and exactly the log since. onGap then changes the state further.
func (a *Archiver) checkStore(ctx context.Context, v view, onGap func(*view)) (newest object, err error) {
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
	// Without a log, all bases have the same sequence.
	hasBase := len(c.bases) > 0 && (c.bases[len(c.bases)-1].Index >= v.Base.Index || len(v.waiting[baseKind]) > 0)
	cause := "objects of the chain are missing or repeated in the store, or --to has changed"
	if len(c.logs) > 0 && c.logs[len(c.logs)-1].sequence > a.spool.view().Log.Sequence {
		cause = "the store has objects that a copy of the state directory has written"
	} else if hasBase && from+uint64(len(c.consecutiveLogs(from))) > v.Log.Sequence {
		return c.bases[len(c.bases)-1], nil
	}
	restorable := time.Unix(0, 0) // for all that this listing shows
	if n := len(c.Ranges); n > 0 {
		restorable = c.Ranges[n-1].To.Time
	}
	err = a.endChain(v.Chain, cause, onGap, func(v *view) {
		if restorable.Before(v.Stored) {
			v.Stored = restorable
		}
	})
	return newest, cmp.Or(err, errChainEnded)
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
