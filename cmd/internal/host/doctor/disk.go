package doctor

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// The probe appends and syncs probeBytes at a time, until it reaches either limit.
const (
	probeBytes = 4096
	probeSyncs = 200
	probeTime  = time.Second

	// cleanupTime is how long an interrupted probe may take to remove its files.
	cleanupTime = time.Second
)

// InUse reports whether a process holds the lock of a data directory. It creates nothing. A node
// that starts meanwhile waits for the lock.
func InUse(dir string) (bool, error) {
	name := filepath.Join(dir, "lock")
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	lock, err := vfs.OS{}.Lock(name)
	if err == nil {
		return false, lock.Close()
	}
	if errors.Is(err, vfs.ErrLocked) {
		return true, nil
	}
	return false, err
}

// checkDisk checks the data directory and its file system, and fails if ctx ends first.
func checkDisk(ctx context.Context, files vfs.FS, dir string, minFree uint64) []diagnosis.Result {
	done := make(chan []diagnosis.Result, 1)
	go func() { done <- probeDisk(ctx, files, dir, minFree) }()
	select {
	case results := <-done:
		return results
	case <-ctx.Done():
	}
	select {
	case results := <-done:
		return results
	case <-time.After(cleanupTime):
		return []diagnosis.Result{diagnosis.Found(diagnosis.Fsync, "the disk of %s did not respond in time", dir).
			As(diagnosis.Fail, "check the device and the kernel log; a directory named .warren-doctor-* may be left to delete")}
	}
}

func probeDisk(ctx context.Context, files vfs.FS, dir string, minFree uint64) []diagnosis.Result {
	var scratch string
	existing, found, err := findDirectory(dir)
	if err == nil {
		scratch, err = makeScratch(existing, found)
	}
	if err != nil {
		return append([]diagnosis.Result{diagnosis.Found(checkDataDir, "%s cannot be used: %v", dir, err).
			As(diagnosis.Fail, "run this command as the node's user, give that user write access, or choose another --data-dir")},
			diagnosis.Skip("the data directory cannot be used", diagnosis.Fsync, checkLinks, diagnosis.DiskSpace)...)
	}
	defer os.RemoveAll(scratch)
	name := filepath.Join(scratch, "probe")
	results := []diagnosis.Result{describeDirectory(dir, existing, found), probeFsync(ctx, files, name), probeLinks(files, name)}
	free, err := vfs.Free(existing)
	if err != nil {
		return append(results, diagnosis.Skip(err.Error(), diagnosis.DiskSpace)...)
	}
	return append(results, diagnosis.JudgeDiskSpace(free, minFree))
}

// findDirectory returns dir if it exists, and otherwise its nearest ancestor that does.
func findDirectory(dir string) (existing string, found bool, err error) {
	if existing, err = filepath.Abs(dir); err != nil {
		return "", false, err
	}
	for found = true; ; existing, found = filepath.Dir(existing), false {
		info, err := os.Stat(existing)
		switch {
		case err == nil && !info.IsDir():
			return "", false, errors.New("it is not a directory")
		case err == nil:
			return existing, found, writable(existing)
		case !errors.Is(err, fs.ErrNotExist) || existing == filepath.Dir(existing):
			return "", false, err
		}
	}
}

// makeScratch creates a temporary directory on the file system of dir. For a data directory it
// prefers the parent, so that not even the modification time changes.
func makeScratch(dir string, isDataDir bool) (string, error) {
	const pattern = ".warren-doctor-"
	if parent := filepath.Dir(dir); isDataDir && sameFileSystem(dir, parent) {
		if scratch, err := os.MkdirTemp(parent, pattern); err == nil {
			return scratch, nil
		}
	}
	return os.MkdirTemp(dir, pattern)
}

func describeDirectory(dir, existing string, found bool) diagnosis.Result {
	r := diagnosis.Found(checkDataDir, "%s is writable", dir)
	if !found {
		r = diagnosis.Found(checkDataDir, "%s can be created", dir)
	}
	switch busy, err := InUse(dir); {
	case err != nil:
		return diagnosis.Found(checkDataDir, "%v", err).As(diagnosis.Fail, "run this command as the node's user, or give that user its files")
	case busy:
		return diagnosis.Found(checkDataDir, "%s is in use by a running process", dir).
			As(diagnosis.Warn, "to check that node, give all of its settings or --servers; another node needs its own --data-dir")
	case inMemory(existing):
		r.Detail += ", but its file system is in memory"
		return r.As(diagnosis.Warn, "a reboot loses all data; put --data-dir on a disk")
	}
	return r
}

func probeFsync(ctx context.Context, files vfs.FS, name string) diagnosis.Result {
	took, err := timeSyncs(ctx, files, name)
	if err != nil {
		return diagnosis.Found(diagnosis.Fsync, "%v", err).As(diagnosis.Fail, "check the disk's free space and the kernel log")
	}
	slices.Sort(took)
	p99 := took[(len(took)*99+99)/100-1]
	return diagnosis.JudgeFsync(p99, fmt.Sprintf("median %s, p99 %s in %d fsyncs", diagnosis.Milliseconds(took[len(took)/2]), diagnosis.Milliseconds(p99), len(took)))
}

// timeSyncs returns the duration of at least one write and fsync.
func timeSyncs(ctx context.Context, files vfs.FS, name string) (took []time.Duration, err error) {
	f, err := files.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	block := make([]byte, probeBytes)
	_, _ = rand.Read(block) // a file system may not store zeros
	for end := time.Now().Add(probeTime); len(took) == 0 || len(took) < probeSyncs && time.Now().Before(end) && ctx.Err() == nil; {
		start := time.Now()
		if _, err := f.Write(block); err != nil {
			return nil, err
		}
		if err := f.Sync(); err != nil {
			return nil, err
		}
		took = append(took, time.Since(start))
	}
	return took, nil
}

// probeLinks links to the file of the fsync probe.
func probeLinks(files vfs.FS, name string) diagnosis.Result {
	switch err := files.Link(name, name+"-link"); {
	case errors.Is(err, fs.ErrNotExist):
		return diagnosis.Skip("no file could be created", checkLinks)[0]
	case err != nil:
		return diagnosis.Found(checkLinks, "%v", err).As(diagnosis.Fail, "snapshots need hard links; put --data-dir on a file system such as ext4 or XFS")
	}
	return diagnosis.Found(checkLinks, "supported")
}
