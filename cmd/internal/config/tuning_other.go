//go:build !linux

package config

// AskForHugePages does nothing: transparent huge pages are specific to Linux.
func (*Serve) AskForHugePages() error { return nil }

// RelaxTimers does nothing: timer slack is specific to Linux.
func RelaxTimers() error { return nil }
