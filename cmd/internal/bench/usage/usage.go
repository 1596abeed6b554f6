// Package usage tells what processes of this host have used: processor time, memory, and what they wrote to disks.
package usage

import (
	"fmt"
	"net"
	"time"
)

// Usage is what processes together have used since each of them started, but for Resident, which is what they hold now.
type Usage struct {
	Processes int
	CPU       time.Duration // user and system; the kernel counts it in steps of 10 ms
	Written   int64         // bytes that went, or will go, to a disk
	Resident  int64         // bytes of memory
}

// Of sums up processes.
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

// Listeners returns the processes that listen at TCP addresses (HOST:PORT). It is an error when one of them is not on this host,
// or not to be seen by this user.
func Listeners(addresses []string) ([]int, error) {
	ports := map[uint16]bool{}
	for _, address := range addresses {
		tcp, err := net.ResolveTCPAddr("tcp", address)
		if err != nil {
			return nil, err
		}
		if !here(tcp.IP) {
			return nil, fmt.Errorf("%s is not on this host", address)
		}
		ports[uint16(tcp.Port)] = true
	}
	return listeners(ports)
}

func here(ip net.IP) bool {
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
