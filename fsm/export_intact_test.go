package fsm

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// machineWithFiles returns a machine whose five messages are only in a message file.
func machineWithFiles(t *testing.T) (*Machine, *vfs.Mem, *snapshotstore.Store) {
	mem := vfs.NewMem()
	m := New(Options{Files: mem, Dir: "/data/messages", BodyMemory: 1})
	t.Cleanup(func() { m.Close() })
	snapshots := openSnapshots(t, mem, "/data/snapshots", 1)
	applyTo(t, 1, fiveMessages(), m)
	saveSnapshot(t, m, snapshots, 1)
	return m, mem, snapshots
}

func TestExportIntactOutlivesItsMessages(t *testing.T) {
	m, mem, snapshots := machineWithFiles(t)
	applyTo(t, 2, fiveMessages(), m) // these are only in memory
	var want, got bytes.Buffer
	if _, err := m.Export(&want); err != nil {
		t.Fatal(err)
	}
	var head ExportHead
	err := m.ExportIntact(func(h ExportHead) (io.Writer, error) {
		head = h
		saveSnapshot(t, m, snapshots, 2)
		q, _ := m.Queue(1, "q")
		applyTo(t, 3, []Command{Purge{Queue: q.Number}}, m)
		saveSnapshot(t, m, snapshots, 3)
		return &got, nil
	})
	if err != nil || !bytes.Equal(got.Bytes(), want.Bytes()) {
		t.Errorf("the export differs from the state before the purge; error %v", err)
	}
	if head != (ExportHead{Index: 2, Messages: 10, Bytes: uint64(got.Len())}) {
		t.Errorf("got %+v for an export of %d bytes", head, got.Len())
	}
	if left := filesUnder(mem, "/data/messages"); len(left) > 0 {
		t.Errorf("files remain after the export: %v", left)
	}
}

func TestExportIntactRefusesCorruptMessages(t *testing.T) {
	m, mem, _ := machineWithFiles(t)
	corruptBody(t, mem, "/data/messages", "message 3")
	err := m.ExportIntact(func(ExportHead) (io.Writer, error) { return io.Discard, nil })
	if reported, _ := m.Damaged(); !errors.As(err, new(*store.Damage)) || len(reported) != 1 {
		t.Errorf("got error %v and the reports %v", err, reported)
	}
}
