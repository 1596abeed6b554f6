package loopback

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"strconv"
	"sync"
	"syscall"
)

// The ports lie below the kernel's ephemeral range and are divided into blocks. A process owns a
// block while it listens on the block's first port, and hands out the remaining ports.
const (
	firstPort = 10_000
	blockSize = 64
	blocks    = 350
	maxBlocks = 8 // per process; after that, ports are reused
)

var (
	mu   sync.Mutex // guards the variables below
	held []net.Listener
	next int // index of the next port among the usable ports of the held blocks
)

// Addresses returns count addresses on 127.0.0.1 that are free for both TCP and UDP. While this
// process runs, neither the kernel nor this function in another process assigns them. This process
// may get an address again after about 500 others.
func Addresses(count int) ([]string, error) {
	mu.Lock()
	defer mu.Unlock()
	var out []string
	for range maxBlocks * blockSize {
		if len(out) == count {
			return out, nil
		}
		if next == len(held)*(blockSize-1) {
			if err := claimBlock(); err != nil {
				return nil, err
			}
		}
		first := held[next/(blockSize-1)].Addr().(*net.TCPAddr).Port
		address := localAddress(first + 1 + next%(blockSize-1))
		next++
		if isFree(address) {
			out = append(out, address)
		}
	}
	return nil, fmt.Errorf("found only %d of %d free ports on 127.0.0.1", len(out), count)
}

// claimBlock claims another block of ports. If the process already holds maxBlocks, it wraps around
// to the first one.
func claimBlock() error {
	if len(held) == maxBlocks {
		next = 0
		return nil
	}
	start := rand.IntN(blocks)
	var err error
	for i := range blocks {
		var l net.Listener
		if l, err = net.Listen("tcp", localAddress(firstPort+(start+i)%blocks*blockSize)); err == nil {
			held = append(held, l)
			return nil
		}
	}
	return fmt.Errorf("no block of ports is free on 127.0.0.1: %w", err)
}

func isFree(address string) bool {
	// A child that is forked now would keep the port until it executes its program. On other systems,
	// Listen may take this lock itself.
	if runtime.GOOS == "linux" {
		finishForkProbe()
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	defer l.Close()
	p, err := net.ListenPacket("udp", address)
	if err != nil {
		return false
	}
	return p.Close() == nil
}

// finishForkProbe completes the one fork that Go makes without syscall.ForkLock: the first use of a
// process forks a child to find out whether the kernel supports pidfds.
var finishForkProbe = sync.OnceFunc(func() {
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Release()
	}
})

func localAddress(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
