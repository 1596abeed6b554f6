package config

import "golang.org/x/sys/unix"

// physicalMemory returns the machine's RAM in bytes.
func physicalMemory() (uint64, error) {
	var info unix.Sysinfo_t
	err := unix.Sysinfo(&info)
	return uint64(info.Totalram) * uint64(info.Unit), err
}
