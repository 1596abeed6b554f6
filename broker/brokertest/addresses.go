package brokertest

import (
	"fmt"
	"net"
	"sync"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster/loopback"
)

// ports holds the addresses of all nodes that are not closed, including stopped ones. A node binds
// its ports under the read lock, because the search for free ports binds each candidate briefly.
var ports = struct {
	sync.RWMutex
	reserved map[string]bool
}{reserved: map[string]bool{}}

func addressesOf(c *server.Config) []*string {
	return []*string{&c.NativeAddr, &c.AMQPAddr, &c.HTTPAddr, &c.Cluster.RaftAddr, &c.Cluster.GossipAddr}
}

// reserveAddresses sets a node's addresses. Until releaseAddresses, no other node gets them.
func reserveAddresses(c *server.Config) (err error) {
	ports.Lock()
	for _, address := range addressesOf(c) {
		if *address, err = findAddress(); err != nil {
			break
		}
		ports.reserved[*address] = true
	}
	ports.Unlock()
	if err != nil {
		releaseAddresses(c)
	}
	return err
}

func releaseAddresses(c *server.Config) {
	ports.Lock()
	defer ports.Unlock()
	for _, address := range addressesOf(c) {
		delete(ports.reserved, *address)
	}
}

// findAddress returns a free address that is not reserved. It prefers those of package loopback,
// which neither the kernel nor another test process assigns while a node is stopped. They suffice
// for about 100 nodes at a time. The caller holds the lock.
func findAddress() (string, error) {
	for range len(ports.reserved) + 1 {
		found, err := loopback.Addresses(1)
		if err != nil {
			break
		}
		if !ports.reserved[found[0]] {
			return found[0], nil
		}
	}
	for {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return "", fmt.Errorf("find a free port: %w", err)
		}
		defer l.Close() // only at the end, so that the kernel offers another port
		if address := l.Addr().String(); !ports.reserved[address] {
			return address, nil
		}
	}
}
