package chaos

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/chaos/closes"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/conditions"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// protectedFiles are the files in a data directory that corruptFile leaves alone. For example, a
// node refuses to start without a valid identity file.
var protectedFiles = []string{"identity", "lock", "reserve"}

// corruptFile truncates one of a node's files or flips a bit in it. The node must detect the
// corruption and repair it from its peers.
func (inj *injector) corruptFile(ctx context.Context, node int) error {
	return inj.alterData(ctx, node, func(data string) error {
		var files []string
		err := filepath.WalkDir(data, func(name string, d fs.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() && !slices.Contains(protectedFiles, filepath.Base(name)) {
				if info, err := d.Info(); err == nil && info.Size() > 0 {
					files = append(files, name)
				}
			}
			return err
		})
		if err != nil || len(files) == 0 {
			return err
		}
		file := files[inj.rand.IntN(len(files))]
		info, err := os.Stat(file)
		if err != nil {
			return err
		}
		offset := inj.rand.Int64N(info.Size())
		relative, _ := filepath.Rel(data, file)
		if inj.rand.IntN(3) == 0 {
			inj.logf("  truncating %s at byte %d of %d", relative, offset, info.Size())
			return os.Truncate(file, offset)
		}
		inj.logf("  flipping a bit in %s at byte %d of %d", relative, offset, info.Size())
		return vfs.FlipBit(vfs.OS{}, file, 8*offset+inj.rand.Int64N(8))
	})
}

// exitDisk is the exit status of a node whose disk failed.
const exitDisk = 74

// diskExitTimeout is how long a node may keep running on a failing or hung disk. One that is
// installing a snapshot does not write its log, and has 15 times smallDiskTimeout.
const diskExitTimeout = 50 * time.Second

// failDisk makes the writes or fsyncs in one of a node's directories fail. The node must exit if
// its log is affected, and keep running if only snapshots or message files are.
func (inj *injector) failDisk(ctx context.Context, node int) error {
	m := inj.cluster.nodes[node]
	bad := conditions.Conditions{Fails: []vfs.Op{vfs.OpWrite, vfs.OpSync}[inj.rand.IntN(2)], In: []string{"/log/", "/messages/", "/snapshots/"}[inj.rand.IntN(3)]}
	inj.logf("  every %s in %s fails", bad.Fails, bad.In)
	if bad.In == "/log/" {
		return inj.awaitDiskExit(ctx, node, bad)
	}
	if err := m.setConditions(bad); err != nil {
		return err
	}
	inj.hold(ctx, 5*time.Second)
	return m.setConditions(conditions.Conditions{})
}

// hangDisk blocks all of a node's file operations for a while. The node whose data is on a tmpfs
// has a short --disk-timeout, so it must exit instead of waiting.
func (inj *injector) hangDisk(ctx context.Context, node int) error {
	m := inj.cluster.nodes[node]
	hung := conditions.Conditions{Hangs: true}
	if m.disk != nil {
		return inj.awaitDiskExit(ctx, node, hung)
	}
	inj.cluster.faults.begin(node, closes.Stalled)
	defer inj.cluster.faults.end(node, closes.Stalled)
	if err := m.setConditions(hung); err != nil {
		return err
	}
	inj.hold(ctx, 5*time.Second)
	return m.setConditions(conditions.Conditions{})
}

// stallDisk blocks the fsyncs of one node, or sometimes of all, for a while. No node may exit, and
// confirms must continue if only one is stalled. The node whose data is on a tmpfs is spared,
// because it has a short --disk-timeout.
func (inj *injector) stallDisk(ctx context.Context, node int) error {
	nodes, all := inj.cluster.nodes, inj.rand.IntN(3) == 0
	if nodes[node].disk != nil {
		node = (node + 1) % len(nodes)
	}
	set := func(stall bool) (err error) {
		for i, m := range nodes {
			if m.disk == nil && (all || i == node) {
				err = errors.Join(err, m.setConditions(conditions.Conditions{Stall: stall}))
				if stall {
					inj.cluster.faults.begin(i, closes.Stalled)
				} else {
					inj.cluster.faults.end(i, closes.Stalled)
				}
			}
		}
		return err
	}
	if !all {
		return inj.runMinorityFault(ctx, 5*time.Second, func() error { return set(true) }, func() error { return set(false) })
	}
	inj.logf("  the other nodes stall too")
	if err := set(true); err != nil {
		return err
	}
	inj.hold(ctx, 5*time.Second)
	return set(false)
}

// awaitDiskExit injects a disk fault and waits for the node to exit, then restarts it with a
// healthy disk.
func (inj *injector) awaitDiskExit(ctx context.Context, node int, fault conditions.Conditions) error {
	m := inj.cluster.nodes[node]
	inj.cluster.faults.begin(node, closes.Down) // first, because the node may react at once
	if err := m.setConditions(fault); err != nil {
		return err
	}
	if status, err := m.Await(diskExitTimeout); err != nil || status != exitDisk {
		inj.history.Violation("%s did not exit with the disk failure status: got status %d (%v)", m.Name, status, err)
	}
	inj.cluster.net.Down(node)
	inj.hold(ctx, time.Second)
	if err := m.setConditions(conditions.Conditions{}); err != nil {
		return err
	}
	return inj.rejoin(ctx, node)
}

// slowDisk adds latency to a node's writes and fsyncs. The latency persists during later faults,
// until slowDisk picks another node.
func (inj *injector) slowDisk(_ context.Context, node int) error {
	for i, m := range inj.cluster.nodes {
		m.diskDelay = 0
		if i == node {
			m.diskDelay = inj.randomDuration(time.Millisecond, 10*time.Millisecond)
		}
		if err := m.setConditions(conditions.Conditions{}); err != nil {
			return err
		}
	}
	return nil
}
