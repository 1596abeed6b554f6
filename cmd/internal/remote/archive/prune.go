package archive

import (
	"cmp"
	"context"
	"os"
	"slices"
	"time"
)

// pruneAfterBase waits until a check has found a new base in the store, and prunes the store.
func (a *Archiver) pruneAfterBase(ctx context.Context) error {
	var newest object
	v, err := a.spool.wait(ctx, func(v view) bool {
		check := a.checked.Load()
		newest = check.newest
		// An older object that is uploaded afterwards would remain.
		late := func(o object) bool { return o.chain != v.Chain || o.sequence < newest.sequence }
		return check.err == nil && newest.chain == v.Chain && newest != a.pruned && !slices.ContainsFunc(v.waiting[logKind], late)
	})
	if err == nil {
		err = a.prune(ctx, v, newest)
	}
	if err == nil {
		a.pruned = newest
	}
	return err
}

// prune deletes what precedes the archiver's newest base that is older than Keep. The age must hold
// by both the cluster's and the archiver's clock. Earlier chains, and those of other archivers of
// the same clusters, are deleted once all their objects have that age.
func (a *Archiver) prune(ctx context.Context, v view, newest object) error {
	list, err := List(ctx, a.config.Store, "")
	if err != nil {
		return err
	}
	cutoff := slices.MinFunc([]time.Time{newest.Time, time.Now()}, time.Time.Compare).Add(-a.config.Keep)
	kept := func(o object) bool { return a.config.Keep == 0 || o.Time.After(cutoff) }
	needed := map[chainID]bool{v.Chain: true}
	found := false // that base
	for _, own := range slices.Backward(v.Chains) {
		at := slices.IndexFunc(list, func(c *Chain) bool { return c.id() == own.ID })
		if at < 0 || found || own.FirstBase == 0 {
			continue
		}
		c, first, from := list[at], 0, own.FirstBase
		for i := 0; i < len(c.bases) && !kept(c.bases[i]); i++ {
			first, from, found = i, c.bases[i].sequence, true
		}
		needed[own.ID] = true
		if err := a.delete(ctx, own.ID, c.bases[:first], c.logs[:findSequence(c.logs, from)]); err != nil {
			return err
		}
	}
	for _, c := range list {
		related := slices.ContainsFunc(v.Chains, func(own ownChain) bool { return descends(own.ID.cluster(), c.Cluster) })
		expired := found && related && !slices.ContainsFunc(c.bases, kept) && !slices.ContainsFunc(c.logs, kept)
		neverBegun := len(c.bases) == 0 && slices.Contains(v.Chains, ownChain{ID: c.id()})
		if needed[c.id()] || !expired && !neverBegun {
			needed[c.id()] = true
		} else if err := a.delete(ctx, c.id(), c.bases, c.logs); err != nil {
			return err
		}
	}
	for _, own := range v.Chains {
		if !needed[own.ID] {
			_ = os.Remove(a.spool.objects.Path(string(own.ID))) // an empty directory
		}
	}
	return a.spool.update(v.Chain, func(v *view) {
		v.Chains = filter(v.Chains, func(own ownChain) bool { return needed[own.ID] })
		v.Pruned = time.Now()
	})
}

func (a *Archiver) delete(ctx context.Context, chain chainID, bases, logs []object) error {
	for _, o := range slices.Concat(bases, logs) {
		if err := cmp.Or(a.config.Store.Delete(ctx, o.name()), ctx.Err()); err != nil {
			return err
		}
	}
	if len(bases)+len(logs) > 0 {
		a.config.Logger.Info("pruned the archive", "chain", chain, "bases", len(bases), "log_objects", len(logs))
	}
	return nil
}
