package store

import "fmt"

// FirstShared is the lowest number of a shared file, which holds one section of records for each of
// many small queues. Such a number identifies the same file for every queue.
const FirstShared = 1 << 31

// IsShared reports whether a file number belongs to a shared file.
func IsShared(number uint32) bool { return number >= FirstShared }

func sharedFileName(number uint32) string {
	return fmt.Sprintf("shared-%08x.messages", number-FirstShared)
}

// EndSection ends one queue's section of a shared file with an index block, and returns the
// section's description. The caller must set Valid and Live. The section is readable only after
// Finish has succeeded.
func (w *Writer) EndSection() File {
	w.closeBlock()
	section := w.file
	w.file.Index, w.file.Records = 0, 0
	return section
}

// SectionBytes estimates the space that the live records would take as a new section of a shared
// file.
func (f *File) SectionBytes() int64 {
	return f.LiveBytes() + frameHeaderSize + blockHeaderSize + int64(f.Valid)*entryBytes
}

// Size returns the size of a message file in bytes.
func (d *Dir) Size(queue uint64, number uint32) (int64, error) {
	info, err := d.fs.Stat(d.Path(queue, number))
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
