package vfs

import "os"

// Links returns the number of names that a file has. known is false if the file system does not
// tell.
func Links(info os.FileInfo) (n int, known bool) {
	if info, ok := info.(memInfo); ok {
		return info.links(), true
	}
	return links(info)
}

// SoleHandle reports whether f is certainly the only open handle or mapping of its file, in any
// process. A File that wraps another can forward the question with a method of this name.
func SoleHandle(f File) bool {
	h, ok := f.(interface{ SoleHandle() bool })
	return ok && h.SoleHandle()
}

func (f *hookedFile) SoleHandle() bool { return SoleHandle(f.File) }
