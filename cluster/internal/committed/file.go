package committed

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	fileName = "committed"
	fileSize = 4 + 1 + 2 + maxMarks*markSize

	// The file lags by up to writeInterval after a crash of the process, and by up to syncInterval
	// after a power failure.
	writeInterval = 100 * time.Millisecond
	syncInterval  = 5 * time.Second
)

// Load reads the record in a data directory. It is empty unless the file is intact and belongs to the
// given cluster.
func Load(files vfs.FS, dir, cluster string) *Record {
	f, err := files.OpenFile(path.Join(dir, fileName), os.O_RDONLY, 0)
	if err != nil {
		return &Record{}
	}
	defer f.Close()
	data := make([]byte, fileSize)
	if _, err := io.ReadFull(f, data); err != nil || binary.BigEndian.Uint32(data) != checksum(cluster, data[4:]) {
		return &Record{}
	}
	return &Record{refused: data[4] == 1, marks: decodeMarks(data[5:])}
}

func checksum(cluster string, data []byte) uint32 {
	return crc32.Checksum(append([]byte(cluster), data...), crc32.MakeTable(crc32.Castagnoli))
}

// Persist keeps the file up to date until done is closed, and then stores it once more. It retries a
// failed write without reporting it, because a failing disk also fails the log.
func (r *Record) Persist(files vfs.FS, dir string, cluster func() string, done <-chan struct{}) {
	tick := time.NewTicker(writeInterval)
	defer tick.Stop()
	var written, synced uint64 // values of r.changes
	var syncedAt time.Time
	for last := false; !last; {
		select {
		case <-tick.C:
		case <-done:
			last = true
		}
		r.mu.Lock()
		changes, refused := r.changes, r.refused
		r.mu.Unlock()
		sync := changes != synced && (last || refused || time.Since(syncedAt) >= syncInterval)
		if changes == written && !sync || write(files, dir, r.encodeFile(cluster()), sync) != nil {
			continue
		}
		if written = changes; sync && (synced > 0 || files.SyncDir(dir) == nil) {
			synced, syncedAt = changes, time.Now()
		}
	}
}

func (r *Record) encodeFile(cluster string) []byte {
	data := make([]byte, fileSize)
	if r.Refused() {
		data[4] = 1
	}
	copy(data[5:], r.Encode())
	binary.BigEndian.PutUint32(data, checksum(cluster, data[4:]))
	return data
}

func write(files vfs.FS, dir string, data []byte, sync bool) error {
	f, err := files.OpenFile(path.Join(dir, fileName), os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(data, 0); err == nil && sync {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
