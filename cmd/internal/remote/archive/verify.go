package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/objstore"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/backupfile"
)

// maxLogDelay is how far the stored log may be behind a base. They are uploaded independently.
const maxLogDelay = time.Minute

// maxListings is how often Verify looks for the newest point while pruning removes its objects.
const maxListings = 5

// Report is the result of Verify.
type Report struct {
	Bases, LogObjects int
	Hashes            int // of the cluster that the replay has reproduced
	// Failure is why the newest point cannot be restored, or has no log. It is nil for a healthy
	// archive.
	Failure error
	// Problems describes every fault, also one that affects only earlier points.
	Problems []string
}

// Verify reads every object of the chains, replays the log, and compares the state's hash with
// those in the log and in the bases. It then restores the newest point. It returns an error only if
// it could not finish, which says nothing about the archive.
func (r *Reader) Verify(ctx context.Context, list Catalog) (Report, error) {
	v := verifier{reader: r}
	var listed []string
	for _, c := range list {
		listed = append(listed, c.Problems...)
		for _, period := range c.Ranges {
			if err := v.verifyRange(ctx, period); err != nil {
				return v.Report, err
			}
		}
	}
	list, err := v.restoreNewest(ctx)
	for _, c := range list { // uploads and pruning cause problems that do not last
		v.Problems = append(v.Problems, filter(c.Problems, func(p string) bool { return slices.Contains(listed, p) })...)
	}
	return v.Report, err
}

type verifier struct {
	Report
	reader *Reader
}

// restoreNewest sets Failure, and returns the chains as they are now.
func (v *verifier) restoreNewest(ctx context.Context) (Catalog, error) {
	for attempt := 1; ; attempt++ {
		all, err := List(ctx, v.reader.Store, "")
		if err != nil {
			return nil, err
		}
		switch s, route, err := v.reader.restore(ctx, all, Target{}); {
		case errors.Is(err, errRemoved) && attempt < maxListings:
			continue
		case inconclusive(err), err != nil && ctx.Err() != nil:
			return nil, err
		case err != nil:
			v.Failure = err
		default:
			s.Close()
			v.Failure = v.checkLogContinues(route.chain)
		}
		return all, nil
	}
}

// note records a problem of an object, and returns any error that would affect the others too.
func (v *verifier) note(ctx context.Context, err error) error {
	switch {
	case err == nil, errors.Is(err, errRemoved): // by pruning
	case errors.Is(err, ErrWrongKey), errors.Is(err, objstore.ErrCold):
		v.Problems = append(v.Problems, "could not verify "+err.Error())
	case ctx.Err() != nil, inconclusive(err):
		return err
	default:
		v.Problems = append(v.Problems, err.Error())
	}
	return nil
}

// checkLogContinues returns an error if a chain has no log, or a base long after its last log
// object.
func (v *verifier) checkLogContinues(c *Chain) error {
	if len(c.logs) == 0 && v.reader.AcceptNoLog {
		return nil
	} else if len(c.logs) == 0 {
		return fmt.Errorf("chain %s has no log, so only its bases can be restored; "+
			"check the archiver, or pass --accept-no-log if it runs with --log-every 0", c.ID)
	}
	if log, base := c.logs[len(c.logs)-1], c.bases[len(c.bases)-1]; base.Time.Sub(log.Time) > maxLogDelay {
		return fmt.Errorf("chain %s: the log ends at %s, before the base at %s; "+
			"the rest is missing, or has not been uploaded yet", c.ID, log.Point, base.Point)
	}
	return nil
}

func (v *verifier) verifyRange(ctx context.Context, r Range) error {
	var intact []object
	hashes := map[uint64]uint64{} // of the bases, by index
	for _, base := range r.bases {
		var summary fsm.ExportSummary
		err := v.reader.readBase(ctx, base, func(file *backupfile.Reader) (err error) {
			summary, err = fsm.VerifyExport(file)
			return cmp.Or(file.Err(), err)
		})
		if err == nil {
			v.Bases++
			intact, hashes[base.Index] = append(intact, base), summary.Hash
		} else if err := v.note(ctx, err); err != nil {
			return err
		}
	}
	for len(intact) > 0 && len(r.logs) > 0 { // after a problem, the next base takes over
		end, err := v.replay(ctx, intact[0], r.logsFrom(intact[0].sequence), hashes)
		if err := v.note(ctx, err); err != nil {
			return err
		}
		intact = slices.DeleteFunc(intact, func(base object) bool { return base.sequence <= end })
	}
	return nil
}

// replay returns the sequence of the first log object that it has not verified.
func (v *verifier) replay(ctx context.Context, base object, logs []object, hashes map[uint64]uint64) (end uint64, err error) {
	p, err := v.reader.begin(ctx, base)
	if err != nil {
		return base.sequence, err
	}
	defer p.Close()
	var mismatch error
	var counted uint64
	compare := func(c fsm.Comparison) {
		if c.Equal && c.Index > counted {
			v.Hashes, counted = v.Hashes+1, c.Index
		} else if !c.Equal && c.Index > 0 && mismatch == nil {
			mismatch = fmt.Errorf("chain %s: the replayed state differs from the cluster's at index %d", base.chain, c.Index)
		}
	}
	p.readIdle, p.applied = true, func(c fsm.Comparison) {
		compare(c)
		if want, ok := hashes[p.index]; ok {
			index, hash := p.Hash()
			compare(fsm.Comparison{Index: index, Equal: hash == want})
		}
	}
	err = p.play(ctx, logs)
	v.LogObjects += int(p.sequence - base.sequence)
	return p.sequence, errors.Join(mismatch, err)
}
