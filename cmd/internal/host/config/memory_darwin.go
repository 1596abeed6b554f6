package config

import "golang.org/x/sys/unix"

// physicalMemory returns the machine's RAM in bytes.
func physicalMemory() (uint64, error) { return unix.SysctlUint64("hw.memsize") }
