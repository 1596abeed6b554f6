//go:build !linux

package config

// EnableHugePages does nothing: transparent huge pages are specific to Linux.
func (*Serve) EnableHugePages() error { return nil }

// RelaxTimers does nothing: timer slack is specific to Linux.
func RelaxTimers() error { return nil }
