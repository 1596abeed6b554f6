package vfs

// DropCache advises the operating system that a synced range of a file will not be read soon. It
// does nothing where that is not supported.
func DropCache(f File, off, size int64) {
	switch f := f.(type) {
	case *hookedFile:
		DropCache(f.File, off, size)
	case *reserveFile:
		DropCache(f.File, off, size)
	case interface{ dropCache(off, size int64) }:
		f.dropCache(off, size)
	}
}
