package usage

import (
	"fmt"
	"net"
	"time"
)

// Usage is the combined resource usage of a set of processes. CPU and Written are cumulative since
// each process started; Resident is the current value.
type Usage struct {
	Processes int
	CPU       time.Duration // user plus system time
	Written   int64         // bytes written to disk or waiting in the page cache
	Resident  int64         // resident set size in bytes
}

// Of returns the combined usage of the given processes.
func Of(pids []int) (Usage, error) {
	var sum Usage
	for _, pid := range pids {
		one, err := of(pid)
		if err != nil {
			return sum, fmt.Errorf("process %d: %w", pid, err)
		}
		sum.Processes++
		sum.CPU += one.CPU
		sum.Written += one.Written
		sum.Resident += one.Resident
	}
	return sum, nil
}

// Peak returns the largest resident set size of a process since its start or the last ResetPeak, in
// bytes.
func Peak(pid int) (int64, error) { return peak(pid) }

// ResetPeak lowers the peak of a process to its current resident set size.
func ResetPeak(pid int) error { return resetPeak(pid) }

// Disk returns the bytes that the files below a directory occupy. Hard links count once.
func Disk(dir string) (int64, error) { return disk(dir) }

// Free returns the free bytes of the file system that holds a directory. Unlike Disk, it accounts
// for files that are unlinked but still open, and for those of all other programs.
func Free(dir string) (int64, error) { return free(dir) }

// Evict fsyncs the files below a directory and removes them from the page cache.
func Evict(dir string) error { return evict(dir) }

// Listeners returns the IDs of the processes that listen on the given TCP addresses (HOST:PORT). It
// fails if an address is remote or its process is not visible to the current user.
func Listeners(addresses []string) ([]int, error) {
	ports := map[uint16]bool{}
	for _, address := range addresses {
		tcp, err := net.ResolveTCPAddr("tcp", address)
		if err != nil {
			return nil, err
		}
		if !isLocal(tcp.IP) {
			return nil, fmt.Errorf("%s is not on this host", address)
		}
		ports[uint16(tcp.Port)] = true
	}
	return listeners(ports)
}

func isLocal(ip net.IP) bool {
	if ip == nil || ip.IsLoopback() || ip.IsUnspecified() {
		return true
	}
	own, _ := net.InterfaceAddrs()
	for _, a := range own {
		if n, ok := a.(*net.IPNet); ok && n.IP.Equal(ip) {
			return true
		}
	}
	return false
}
