package doctor

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// dialTimeout limits resolving a name and connecting to a peer.
const dialTimeout = 3 * time.Second

// Settings reports the problems that keep a node from starting, and the input that it ignores.
func Settings(problems, warnings []string) (results []Result) {
	for _, p := range problems {
		results = append(results, result(checkSettings, "%s", p).as(Fail, "correct the setting; warren serve refuses it"))
	}
	for _, w := range warnings {
		results = append(results, result(checkSettings, "%s", w).as(Warn, "remove or correct the setting that has no effect"))
	}
	if len(results) == 0 {
		return []Result{result(checkSettings, "valid")}
	}
	return results
}

// Host checks whether a node with the configuration would run well in this process's environment.
// If the settings are not valid, it leaves out the checks that depend on addresses.
func Host(ctx context.Context, c server.Config, valid bool) []Result {
	var peers []Result
	var work sync.WaitGroup
	if valid {
		work.Go(func() { peers = checkJoin(ctx, c) })
	}
	results := append(checkDisk(ctx, vfs.OS{}, c.Cluster.DataDir, c.MinDiskFree), judgeFileLimit(0, vfs.OpenFiles()))
	work.Wait()
	if !valid {
		return append(results, skip("the settings are invalid", checkListeners, checkPeers, checkClock, checkCertificates, checkExposure)...)
	}
	return slices.Concat(results, checkAddresses(ctx, c), peers,
		skip("only running nodes report their clocks; run this command again after the start", checkClock),
		checkFiles(c), []Result{judgeExposure(c.Exposure())})
}

// Joining checks a running node that is not in a cluster yet, and so has no members to report.
func Joining(ctx context.Context, c server.Config) []Result {
	return append(checkJoin(ctx, c), judgeExposure(c.Exposure()))
}

func checkFiles(c server.Config) []Result {
	certificates, err := c.Certificates()
	if err != nil {
		return []Result{result(checkCertificates, "%v", err).as(Fail, "replace the file")}
	}
	return judgeCertificates(certificates, time.Now())
}

// checkAddresses binds each listen address for a moment, and resolves the advertised hosts.
func checkAddresses(ctx context.Context, c server.Config) (results []Result) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dialTimeout) // the disk may have used up ctx
	defer cancel()
	type listener struct{ flag, network, address string }
	listeners := []listener{{"native", "tcp", c.NativeAddr}, {"amqp", "tcp", c.AMQPAddr}, {"http", "tcp", c.HTTPAddr},
		{"raft", "tcp", c.Cluster.RaftAddr}, {"gossip", "tcp", c.Cluster.GossipAddr}, {"gossip", "udp", c.Cluster.GossipAddr}}
	if c.ClientTLS.Enabled() {
		listeners = append(listeners, listener{"amqps", "tcp", c.ClientTLS.AMQPSAddr})
	}
	var free []string
	for _, l := range listeners {
		if err := tryListen(ctx, l.network, l.address); err != nil {
			results = append(results, result(checkListeners, "%v", err).
				as(Fail, "stop the process that uses the address, or change --bind or --"+l.flag+"-addr"))
		}
		free = append(free, l.address)
	}
	if len(results) == 0 {
		results = append(results, result(checkListeners, "free: %s", strings.Join(slices.Compact(free), ", ")))
	}
	seen := map[string]bool{}
	for _, address := range []string{c.NativeAdvertise, c.AMQPAdvertise, c.HTTPAdvertise, c.Cluster.RaftAdvertise, c.Cluster.GossipAdvertise} {
		if host, _, err := net.SplitHostPort(address); err == nil && !seen[host] {
			seen[host] = true
			if _, err := net.DefaultResolver.LookupHost(ctx, host); err != nil {
				results = append(results, result(checkListeners, "the advertised name does not resolve: %v", err).
					as(Warn, "correct --advertise, or add the name to DNS"))
			}
		}
	}
	return results
}

func tryListen(ctx context.Context, network, address string) (err error) {
	var socket io.Closer
	if network == "udp" {
		socket, err = new(net.ListenConfig).ListenPacket(ctx, network, address)
	} else {
		socket, err = new(net.ListenConfig).Listen(ctx, network, address)
	}
	if err != nil {
		return err
	}
	return socket.Close()
}

// checkJoin connects to the gossip port of each other node in --join.
func checkJoin(ctx context.Context, c server.Config) []Result {
	others := slices.DeleteFunc(slices.Clone(c.Cluster.Join), func(address string) bool {
		return address == c.Cluster.GossipAddr || address == c.Cluster.GossipAdvertise
	})
	if len(others) == 0 {
		return skip("--join names no other node", checkPeers)
	}
	results := make([]Result, len(others))
	var work sync.WaitGroup
	for i, address := range others {
		work.Go(func() {
			start := time.Now()
			conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address)
			if results[i] = judgePeer(address, time.Since(start), err); err == nil {
				_ = conn.Close()
			}
		})
	}
	work.Wait()
	return results
}

func judgePeer(address string, took time.Duration, err error) Result {
	switch {
	case err == nil:
		return result(checkPeers, "%s accepts connections (%s)", address, milliseconds(took))
	case errors.Is(err, syscall.ECONNREFUSED):
		return result(checkPeers, "%s refuses connections", address).
			as(Warn, "start that node if it is not running yet; otherwise check its --bind and gossip port")
	case errors.As(err, new(*net.DNSError)):
		return result(checkPeers, "%s does not resolve: %v", address, err).as(Fail, "correct --join, or add the name to DNS")
	}
	return result(checkPeers, "%s is unreachable: %v", address, err).as(Fail, "check --join, the route to that host and its firewall")
}
