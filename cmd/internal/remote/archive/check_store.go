package archive

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// How often the archiver checks that the store still has the newest base, and also all the log
// since.
const (
	baseCheckInterval = 10 * time.Second
	checkInterval     = 5 * time.Minute
)

var (
	errUnchecked = errors.New("the store has not been checked yet")
	errAbsent    = errors.New("the whole archive is absent from the store: mount its share or bring its objects back; " +
		"to begin a new archive instead, give another --to or --state-dir")
)

// storeCheck is the result of checkStore.
type storeCheck struct {
	at     time.Time
	newest object
	err    error
}

// checkPresent returns errAbsent if the store has held a base, and now has no object at all. An
// unused mount point looks like that, so nothing must be written there.
func (a *Archiver) checkPresent(ctx context.Context) error {
	if a.spool.view().Location != a.config.Location {
		return nil
	}
	if name := a.witness.Load(); name != nil {
		if found, err := a.config.Store.Has(ctx, *name); found || err != nil {
			return err
		}
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	found := false
	err := visitObjects(ctx, a.config.Store, "", "", func(object) {
		found = true
		stop()
	})
	if found {
		return nil
	}
	return cmp.Or(err, errAbsent)
}

// checkAtStart lets a chain begin at once in a store that lacks the current one, as after a change
// of the store. It precedes the uploads, which would leave a log without a base there.
func (a *Archiver) checkAtStart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	beginNow := func(v *view) { v.Started = time.Time{} }
	if v := a.spool.view(); v.Chain != "" && v.Log.Sequence > 0 && a.config.LogEvery == 0 {
		_ = a.endChain(v.Chain, "--log-every is now 0", beginNow) // otherwise Verify reports the stopped log
	}
	_, _ = a.checkStore(ctx, a.spool.view(), beginNow) // watchStore repeats it
}

// watchStore waits until a check is due, and checks the store.
func (a *Archiver) watchStore(ctx context.Context) error {
	began := time.Now()
	_, err := a.spool.wait(ctx, func(v view) bool {
		return v.Chain != "" && v.Base.StoredSequence > 0 && (a.checkDue.Load() || time.Since(began) >= baseCheckInterval)
	})
	if err != nil {
		return err
	}
	if last := a.checked.Load(); !a.checkDue.Swap(false) && time.Since(last.at) < checkInterval {
		if found, err := a.config.Store.Has(ctx, last.newest.name()); found && err == nil {
			return nil
		}
	}
	newest, err := a.checkStore(ctx, a.spool.view(), func(*view) {})
	a.checked.Store(&storeCheck{time.Now(), newest, err})
	if err != nil {
		a.checkDue.Store(true)
	}
	return err
}

// checkStore returns the chain's newest stored base. It ends the chain unless the store and the
// spool hold that base and exactly the log since. onGap then changes the state further.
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
		if v.Location != a.config.Location { // the archive has been moved
			err = a.spool.update(v.Chain, func(v *view) { v.Location = a.config.Location })
		}
		newest = c.bases[len(c.bases)-1]
		return newest, cmp.Or(err, checkCold([]object{newest}, c.logs))
	}
	if err := a.checkPresent(ctx); err != nil {
		return newest, err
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
