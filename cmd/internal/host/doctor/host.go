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

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// dialTimeout limits resolving a name and connecting to a peer.
const dialTimeout = 3 * time.Second

// The names of the checks that apply only before a start.
const (
	checkSettings  = "settings"
	checkDataDir   = "data directory"
	checkLinks     = "hard links"
	checkListeners = "listen addresses"
	checkOAuth     = "OAuth"
)

// Unreachable returns the result for a cluster whose status cannot be read.
func Unreachable(err error) diagnosis.Result {
	return diagnosis.Found(diagnosis.Peers, "cannot read the cluster's status: %v", err).
		As(diagnosis.Fail, "check that the node runs, and give its address and a login with --servers or --http, --user and the TLS flags")
}

// Settings reports the problems that keep a node from starting, and the input that it ignores.
func Settings(problems, warnings []string) (results []diagnosis.Result) {
	for _, p := range problems {
		results = append(results, diagnosis.Found(checkSettings, "%s", p).As(diagnosis.Fail, "correct the setting; warren serve refuses it"))
	}
	for _, w := range warnings {
		results = append(results, diagnosis.Found(checkSettings, "%s", w).As(diagnosis.Warn, "remove or correct the setting that has no effect"))
	}
	if len(results) == 0 {
		return []diagnosis.Result{diagnosis.Found(checkSettings, "valid")}
	}
	return results
}

// Host checks whether a node with the configuration would run well in this process's environment.
// If the settings are not valid, it leaves out the checks that depend on addresses.
func Host(ctx context.Context, c server.Config, valid bool) []diagnosis.Result {
	var peers, keys []diagnosis.Result
	var work sync.WaitGroup
	if valid {
		work.Go(func() { peers = checkJoin(ctx, c) })
		work.Go(func() { keys = checkSigningKeys(ctx, c.OAuth) })
	}
	results := append(checkDisk(ctx, vfs.OS{}, c.Cluster.DataDir, c.MinDiskFree), diagnosis.JudgeFileLimit(0, vfs.OpenFiles()))
	work.Wait()
	if !valid {
		return append(results, diagnosis.Skip("the settings are invalid", checkListeners, diagnosis.Peers, diagnosis.Clock, diagnosis.Certificates, diagnosis.Exposure)...)
	}
	return slices.Concat(results, checkAddresses(ctx, c), peers,
		diagnosis.Skip("only running nodes report their clocks; run this command again after the start", diagnosis.Clock),
		checkFiles(c), keys, []diagnosis.Result{judgeExposure(c)})
}

// Joining checks a running node that is not in a cluster yet, and so has no members to report.
func Joining(ctx context.Context, c server.Config) []diagnosis.Result {
	return append(checkJoin(ctx, c), judgeExposure(c))
}

func checkFiles(c server.Config) []diagnosis.Result {
	certificates, err := c.Certificates()
	if err != nil {
		return []diagnosis.Result{diagnosis.Found(diagnosis.Certificates, "%v", err).As(diagnosis.Fail, "replace the file")}
	}
	return diagnosis.JudgeCertificates(certificates, time.Now())
}

func checkSigningKeys(ctx context.Context, o server.OAuth) []diagnosis.Result {
	if !o.Enabled() {
		return nil
	}
	if err := o.CheckKeys(ctx); err != nil {
		return []diagnosis.Result{diagnosis.Found(checkOAuth, "no signing keys: %v", err).
			As(diagnosis.Fail, "check the issuer and the --oauth settings")}
	}
	return []diagnosis.Result{diagnosis.Found(checkOAuth, "the issuer's signing keys are available")}
}

// checkAddresses binds each listen address for a moment, and resolves the advertised hosts.
func checkAddresses(ctx context.Context, c server.Config) (results []diagnosis.Result) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dialTimeout) // the disk may have used up ctx
	defer cancel()
	type listener struct{ flag, network, address string }
	nodes, _ := c.NodePorts() // judgeExposure reports a refusal
	listeners := []listener{{"native", "tcp", c.NativeAddr}, {"amqp", "tcp", c.AMQPAddr}, {"http", "tcp", c.HTTPAddr},
		{"raft", "tcp", nodes.Raft}, {"gossip", "tcp", nodes.Gossip}, {"gossip", "udp", nodes.Gossip}}
	if c.ClientTLS.Enabled() {
		listeners = append(listeners, listener{"amqps", "tcp", c.ClientTLS.AMQPSAddr})
	}
	listeners = append(listeners, listener{"mqtt", "tcp", c.MQTT.Addr}, listener{"mqtts", "tcp", c.MQTT.TLSAddr},
		listener{"stomp", "tcp", c.STOMP.Addr}, listener{"stomps", "tcp", c.STOMP.TLSAddr},
		listener{"stream", "tcp", c.Stream.Addr}, listener{"streams", "tcp", c.Stream.TLSAddr},
		listener{"metrics", "tcp", c.Metrics.Addr})
	listeners = slices.DeleteFunc(listeners, func(l listener) bool { return l.address == "" })
	var free []string
	for _, l := range listeners {
		if err := tryListen(ctx, l.network, l.address); err != nil {
			results = append(results, diagnosis.Found(checkListeners, "%v", err).
				As(diagnosis.Fail, "stop the process that uses the address, or change --bind or --"+l.flag+"-addr"))
		}
		free = append(free, l.address)
	}
	if len(results) == 0 {
		results = append(results, diagnosis.Found(checkListeners, "free: %s", strings.Join(slices.Compact(free), ", ")))
	}
	seen := map[string]bool{}
	for _, address := range []string{c.NativeAdvertise, c.AMQPAdvertise, c.HTTPAdvertise, c.Cluster.RaftAdvertise, c.Cluster.GossipAdvertise} {
		if host, _, err := net.SplitHostPort(address); err == nil && !seen[host] {
			seen[host] = true
			if _, err := net.DefaultResolver.LookupHost(ctx, host); err != nil {
				results = append(results, diagnosis.Found(checkListeners, "the advertised name does not resolve: %v", err).
					As(diagnosis.Warn, "correct --advertise, or add the name to DNS"))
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
func checkJoin(ctx context.Context, c server.Config) []diagnosis.Result {
	others := slices.DeleteFunc(slices.Clone(c.Cluster.Join), func(address string) bool {
		return address == c.Cluster.GossipAddr || address == c.Cluster.GossipAdvertise
	})
	if len(others) == 0 {
		return diagnosis.Skip("--join names no other node", diagnosis.Peers)
	}
	results := make([]diagnosis.Result, len(others))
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

func judgePeer(address string, took time.Duration, err error) diagnosis.Result {
	switch {
	case err == nil:
		return diagnosis.Found(diagnosis.Peers, "%s accepts connections (%s)", address, diagnosis.Milliseconds(took))
	case errors.Is(err, syscall.ECONNREFUSED):
		return diagnosis.Found(diagnosis.Peers, "%s refuses connections", address).
			As(diagnosis.Warn, "start that node if it is not running yet; otherwise check its --bind and gossip port")
	case errors.As(err, new(*net.DNSError)):
		return diagnosis.Found(diagnosis.Peers, "%s does not resolve: %v", address, err).As(diagnosis.Fail, "correct --join, or add the name to DNS")
	}
	return diagnosis.Found(diagnosis.Peers, "%s is unreachable: %v", address, err).As(diagnosis.Fail, "check --join, the route to that host and its firewall")
}

func judgeExposure(c server.Config) diagnosis.Result {
	if err := c.CheckCredentials(); err != nil {
		summary, _, _ := strings.Cut(err.Error(), "\n")
		return diagnosis.Found(diagnosis.Exposure, "%s", summary).
			As(diagnosis.Fail, "warren serve refuses these settings, and prints what to add")
	}
	return diagnosis.JudgeExposure(c.Exposure(), c.OpenByDefault())
}
