package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/backupfile"
)

// newClusterInterval is how often the archiver asks for the cluster's ID between two chains.
const newClusterInterval = 5 * time.Second

func (a *Archiver) baseDue(v view) bool {
	switch {
	case len(v.waiting[baseKind]) > 0: // the spool holds one base at most
		return false
	case v.Chain == "":
		return true
	}
	return elapsed(v.Base.Taken, a.config.BaseEvery) || v.Base.Recipients != a.config.Recipients.text
}

// baseTime returns a time that is not before any change in a backup.
func baseTime(h backupfile.Header) time.Time {
	return h.Created.UTC().Truncate(baseRounding).Add(baseRounding)
}

// takeBase waits until a base is due, and spools it. Without a chain, it first begins one, so that the
// log is read meanwhile: even the header of a large backup can take longer than nodes keep their log.
func (a *Archiver) takeBase(ctx context.Context) error {
	v, err := a.spool.wait(ctx, a.baseDue)
	if err != nil {
		return err
	}
	if v.Chain == "" && !a.pauseAfterGap(ctx, v) {
		return ctx.Err()
	}
	if v.Chain == "" && a.config.LogEvery > 0 {
		if cluster, end, err := a.findLogEnd(ctx); err == nil { // an older release has only bases
			if v.Chain, err = a.beginChain(cluster, end); err != nil {
				return err
			}
			v.Log, v.Base = logState{Point: end}, baseState{}
		}
	}
	began := time.Now()
	out, err := a.spool.create(baseKind, a.config.Recipients)
	if err != nil {
		return err
	}
	defer out.file.Discard()
	body, err := a.config.Cluster.Backup(ctx)
	if err != nil {
		return err
	}
	defer body.Close()
	file, err := backupfile.NewReader(io.TeeReader(body, out))
	if err != nil {
		return err
	}
	h := file.Header
	if err := a.checkSpace(a.spool.view(), h.ExportBytes); err != nil {
		return err
	}
	o := object{Point: Point{h.Index, baseTime(h)}, chain: v.Chain, sequence: v.Log.Sequence + 1}
	if cluster, _ := v.Chain.split(); v.Chain == "" {
		o.sequence = 1
		if o.chain, err = a.beginChain(h.Cluster, o.Point); err != nil {
			return err
		}
	} else if h.Cluster != cluster || h.Index < max(v.Log.Index, v.Base.Index) {
		return a.endChain(v.Chain, "the cluster was replaced, or has returned to an earlier state")
	}
	if err := a.verifyBase(file); err != nil {
		return err
	}
	return a.spool.commit(out, o, func(v *view, o object) {
		v.Base.Taken, v.Base.Index, v.Base.Recipients = began, o.Index, a.config.Recipients.text
		v.Chains = slices.Clone(v.Chains)
		own := &v.Chains[len(v.Chains)-1]
		own.FirstBase = cmp.Or(own.FirstBase, o.sequence)
	})
}

// pauseAfterGap protects a cluster from a series of bases when gaps repeat. A new or recovered
// cluster ends the pause. It returns false if ctx ends first.
func (a *Archiver) pauseAfterGap(ctx context.Context, v view) bool {
	pause := min(a.config.ChainEvery, a.config.BaseEvery)
	for first := true; ctx.Err() == nil && !elapsed(v.Started, pause); first = false {
		if cluster, _, err := a.findLogEnd(ctx); err == nil && !v.hasArchived(cluster) {
			break
		}
		left := pause - time.Since(v.Started)
		if first {
			a.config.Logger.Warn("delaying the next chain after repeated gaps", "new_chain_in", left.Round(time.Second))
		}
		poll.Sleep(ctx, min(left, newClusterInterval))
	}
	return ctx.Err() == nil
}

func (a *Archiver) beginChain(cluster string, at Point) (chainID, error) {
	var random [6]byte
	rand.Read(random[:])
	chain := chainID(fmt.Sprintf("%s/%x", cluster, random))
	if !validChain.MatchString(string(chain)) {
		return "", fmt.Errorf("the cluster has the invalid ID %.80q", cluster)
	}
	a.config.Logger.Info("beginning a chain", "chain", chain, "index", at.Index)
	return chain, a.spool.update("", func(v *view) {
		v.Started = time.Time{}
		if v.hasArchived(cluster) {
			v.Started = time.Now()
		}
		v.Chains, v.Chain = append(slices.Clip(v.Chains), ownChain{ID: chain}), chain
		v.Log, v.Base = logState{Point: at}, baseState{}
	})
}

// verifyBase reads a backup to its end.
func (a *Archiver) verifyBase(file *backupfile.Reader) error {
	shown := a.config.Progress.begin("backing up", file.Header.ExportBytes)
	defer shown.Close()
	_, err := fsm.VerifyExport(io.TeeReader(file, shown))
	if errors.Is(err, fsm.ErrNewerExport) {
		a.warnNewerLevel(file.Header.FeatureLevel)
		_, err = io.Copy(shown, file)
	}
	return cmp.Or(file.Err(), err)
}
