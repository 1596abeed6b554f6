//go:build !linux

package doctor

// Without these facts, the probe runs in the directory itself, which shows whether it is writable.

func writable(string) error           { return nil }
func sameFileSystem(_, _ string) bool { return false }
func inMemory(string) bool            { return false }
