package systems

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// Debian's package puts a wrapper in PATH that switches to another user. The upstream scripts in
// debianScripts are used in its place.
const (
	debianWrapper = "/usr/sbin/rabbitmq-server"
	debianScripts = "/usr/lib/rabbitmq/bin"
)

// RabbitMQ returns a RabbitMQ cluster with default settings and no plugins, driven with quorum
// queues. It runs the first rabbitmq-server in PATH, or else Debian's.
func RabbitMQ() (System, error) { return RabbitMQFrom("") }

// RabbitMQFrom is like RabbitMQ, but prefers the scripts in a directory unless that is "".
func RabbitMQFrom(scripts string) (System, error) {
	installed, err := findRabbitMQ(scripts)
	if err != nil {
		return System{}, err
	}
	return System{Name: "rabbitmq", start: func(ctx context.Context, delays Delays) (*Cluster, error) {
		return installed.launch(ctx, delays, (*rabbitMQ).startCluster)
	}}, nil
}

// RabbitMQWithPlugins is like RabbitMQFrom, with the given number of nodes and the plugins for MQTT
// and STOMP.
func RabbitMQWithPlugins(scripts string, size int) (System, error) {
	installed, err := findRabbitMQ(scripts)
	installed.size, installed.plugins = size, "rabbitmq_mqtt,rabbitmq_stomp"
	return System{Name: "rabbitmq", start: func(ctx context.Context, delays Delays) (*Cluster, error) {
		return installed.launch(ctx, delays, func(r *rabbitMQ, ctx context.Context) error {
			return r.startWithPlugin(ctx, &r.MQTT, &r.STOMP)
		})
	}}, err
}

// ManagedRabbitMQ is a single RabbitMQ node with the management plugin. Its user is guest.
type ManagedRabbitMQ struct {
	AMQP, HTTP string   // addresses
	Env        []string // the variables with which its commands reach it
	Stop       func()   // kills the node and removes its data
}

// StartManagedRabbitMQ starts a node from the scripts in a directory, or if that is "", from the
// installation that RabbitMQ uses. settings are further lines of rabbitmq.conf. Those about
// authentication also enable the plugins for tokens and certificates, and those about streams the
// stream plugin.
func StartManagedRabbitMQ(ctx context.Context, scripts string, settings ...string) (ManagedRabbitMQ, error) {
	installed, err := findRabbitMQ(scripts)
	if err != nil {
		return ManagedRabbitMQ{}, err
	}
	addresses, err := loopback.Addresses(3)
	if err != nil {
		return ManagedRabbitMQ{}, err
	}
	node := ManagedRabbitMQ{AMQP: addresses[0], HTTP: addresses[1]}
	host, port, _ := net.SplitHostPort(node.HTTP)
	installed.plugins = "rabbitmq_management,rabbitmq_shovel,rabbitmq_federation_management"
	installed.config = "management.tcp.ip = " + host + "\nmanagement.tcp.port = " + port + "\n" +
		strings.Join(settings, "\n") + "\n"
	if strings.Contains(installed.config, "\nauth_") {
		installed.plugins += ",rabbitmq_auth_backend_oauth2,rabbitmq_auth_mechanism_ssl"
	}
	if strings.Contains(installed.config, "\nstream.") {
		installed.plugins += ",rabbitmq_stream"
	}
	c, err := installed.launch(ctx, Delays{}, func(r *rabbitMQ, ctx context.Context) error {
		if err := r.configureNode(0, node.AMQP, addresses[2]); err != nil {
			return err
		}
		node.Env = r.nodes[0].Env
		if err := r.nodes[0].Start(); err != nil {
			return err
		}
		return cmp.Or(awaitListening(ctx, r.nodes[0], node.AMQP), awaitListening(ctx, r.nodes[0], node.HTTP))
	})
	if err == nil {
		node.Stop = c.Stop
	}
	return node, err
}

type rabbitMQ struct {
	*Cluster
	server, control, epmd string // paths of the executables
	plugins, config       string // a comma-separated list, and lines to add to rabbitmq.conf
	env                   []string
	size                  int // number of nodes
}

// defaultScripts returns the directory of the first rabbitmq-server in PATH. If there is none, or
// if it is a package's wrapper, it returns the directory of the packaged scripts.
func defaultScripts(wrapper, packaged string) string {
	server, found := findProgram("rabbitmq-server")
	if !found {
		return packaged
	}
	a, errA := os.Stat(server)
	b, errB := os.Stat(wrapper)
	if errA == nil && errB == nil && os.SameFile(a, b) {
		return packaged
	}
	return filepath.Dir(server)
}

// findRabbitMQ returns an installation, preferring the scripts in a directory unless that is "".
func findRabbitMQ(scripts string) (rabbitMQ, error) {
	scripts = cmp.Or(scripts, defaultScripts(debianWrapper, debianScripts))
	server, found := findProgram(filepath.Join(scripts, "rabbitmq-server"), "rabbitmq-server")
	control, ok := findProgram(filepath.Join(scripts, "rabbitmqctl"), "rabbitmqctl")
	epmd, hasEPMD := findProgram("epmd")
	if !found || !ok || !hasEPMD {
		return rabbitMQ{}, errors.New("RabbitMQ is not installed: rabbitmq-server, rabbitmqctl and epmd must be in PATH (on " +
			"Debian: apt-get install rabbitmq-server)")
	}
	return rabbitMQ{server: server, control: control, epmd: epmd, size: Size}, nil
}

// launch creates a cluster from a copy of the installation, and calls startNodes for it.
func (r rabbitMQ) launch(ctx context.Context, delays Delays, startNodes func(*rabbitMQ, context.Context) error) (_ *Cluster, err error) {
	if r.Cluster, err = newCluster("rabbitmq", delays); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*startTimeout) // Erlang starts slowly on a busy machine
	defer cancel()
	if err = r.startEPMD(ctx); err == nil {
		err = startNodes(&r, ctx)
	}
	if err != nil {
		r.Stop()
		return nil, fmt.Errorf("start RabbitMQ: %w", err)
	}
	return r.Cluster, nil
}

func (r *rabbitMQ) startEPMD(ctx context.Context) error {
	addresses, err := loopback.Addresses(1)
	if err != nil {
		return err
	}
	_, epmdPort, _ := net.SplitHostPort(addresses[0])
	// Erlang reads its cluster cookie from HOME. It would also start a name daemon (epmd) that
	// outlives the run, so a private one is started first.
	if err := os.WriteFile(filepath.Join(r.dir, ".erlang.cookie"), []byte("warren-bench"), 0o400); err != nil {
		return err
	}
	r.env = []string{"HOME=" + r.dir, "ERL_EPMD_PORT=" + epmdPort, "ERL_EPMD_ADDRESS=127.0.0.1", "RABBITMQ_CONF_ENV_FILE=" + filepath.Join(r.dir, "none"),
		// Every Erlang VM reads ERL_AFLAGS, including rabbitmqctl and the temporary nodes that peer
		// discovery starts, which would otherwise listen on all interfaces.
		"ERL_AFLAGS=-kernel inet_dist_use_interface {127,0,0,1}"}
	epmdProcess, err := r.newProcess("epmd", r.epmd, nil, r.env, nil)
	if err != nil {
		return err
	}
	r.helpers = append(r.helpers, epmdProcess)
	if err := epmdProcess.Start(); err != nil {
		return err
	}
	return awaitListening(ctx, epmdProcess, addresses[0])
}

func (r *rabbitMQ) startCluster(ctx context.Context) error {
	addresses, err := loopback.Addresses(2 * r.size)
	if err != nil {
		return err
	}
	if runtime.GOOS == "linux" {
		// The replicas of a stream listen on all addresses, and no setting changes that. This ties every
		// listener to the device lo, spelled in bytes because Erlang removes quotes from flags.
		r.env = append(r.env, "ERL_ZFLAGS=-kernel inet_default_listen_options [{bind_to_device,<<108,111>>}]")
	}
	protocol := &bench.AMQP{Quorum: true}
	var clients []string
	for i := range r.size {
		if err := r.configureNode(i, addresses[2*i], addresses[2*i+1]); err != nil {
			return err
		}
		clients = append(clients, addresses[2*i])
		protocol.URLs = append(protocol.URLs, "amqp://guest:guest@"+addresses[2*i]+"/")
	}
	r.Protocol, r.AMQP, r.leader = protocol, protocol.URLs, r.queueLeader
	r.whole = func(ctx context.Context, queue string) error { return r.awaitReplicas(ctx, clients, queue) }
	r.caughtUp = func(ctx context.Context, node int, queue string) error {
		if err := awaitListening(ctx, r.nodes[node], clients[node]); err != nil {
			return err
		}
		return r.awaitApplied(ctx, node, queue)
	}
	return r.form(ctx, clients)
}

// startWithPlugin is startCluster, and also chooses and awaits the addresses of plugins' listeners.
func (r *rabbitMQ) startWithPlugin(ctx context.Context, listeners ...*[]string) (err error) {
	for _, addresses := range listeners {
		if *addresses, err = loopback.Addresses(r.size); err != nil {
			return err
		}
	}
	err = r.startCluster(ctx)
	for _, addresses := range listeners {
		for i := 0; i < r.size && err == nil; i++ {
			err = awaitListening(ctx, r.nodes[i], (*addresses)[i])
		}
	}
	return err
}

// configureNode prepares the files and environment of node i without starting it.
func (r *rabbitMQ) configureNode(i int, amqp, distribution string) error {
	name := fmt.Sprintf("rabbit%d", i+1)
	_, port, _ := net.SplitHostPort(distribution)
	config := "listeners.tcp.1 = " + amqp + "\n" + r.config
	if r.MQTT != nil {
		config += "mqtt.listeners.tcp.1 = " + r.MQTT[i] + "\n"
	}
	if r.STOMP != nil {
		config += "stomp.listeners.tcp.1 = " + r.STOMP[i] + "\n"
	}
	// RabbitMQ 4 delays startup while listed peers are unreachable, so the first node lists none,
	// and each other node lists only the first node and itself.
	if i > 0 {
		config += "cluster_formation.peer_discovery_backend = classic_config\n" +
			"cluster_formation.classic_config.nodes.1 = rabbit1@localhost\n" +
			"cluster_formation.classic_config.nodes.2 = " + name + "@localhost\n"
	}
	dir := filepath.Join(r.dir, name)
	p, err := r.newProcess(name, r.server, nil, append([]string{
		"detached=1", // makes the script exec the server, so that the server is a direct child
		"RABBITMQ_NODENAME=" + name + "@localhost", "RABBITMQ_DIST_PORT=" + port, "RABBITMQ_MNESIA_BASE=" + dir, "RABBITMQ_LOG_BASE=" + dir,
		"RABBITMQ_CONFIG_FILE=" + filepath.Join(dir, "rabbitmq.conf"), "RABBITMQ_GENERATED_CONFIG_DIR=" + dir,
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + filepath.Join(dir, "plugins"), "RABBITMQ_PID_FILE=" + filepath.Join(dir, "pid")}, r.env...),
		map[string]string{"rabbitmq.conf": config, "plugins": "[" + r.plugins + "]."})
	r.nodes = append(r.nodes, p)
	return err
}

// form builds the cluster by starting the nodes one at a time. Each node joins the first one before
// it accepts clients.
func (r *rabbitMQ) form(ctx context.Context, clients []string) error {
	for i, p := range r.nodes {
		if err := p.Start(); err != nil {
			return err
		}
		if err := awaitListening(ctx, p, clients[i]); err != nil {
			return err
		}
	}
	return r.checkMembers(ctx)
}

// checkMembers verifies that all nodes are in one cluster. A node whose peer discovery fails starts
// on its own, and the benchmark would then measure unreplicated queues.
func (r *rabbitMQ) checkMembers(ctx context.Context) error {
	out, err := r.ctl(ctx, "--formatter", "json", "cluster_status")
	if err != nil {
		return err
	}
	var status struct {
		Running  []string `json:"running_nodes"`
		Versions map[string]struct {
			RabbitMQ string `json:"rabbitmq_version"`
		}
	}
	if err := json.Unmarshal(out, &status); err != nil {
		return fmt.Errorf("%w in %s", err, out)
	}
	if len(status.Running) != r.size {
		return fmt.Errorf("the cluster has the nodes %v, want %d nodes", status.Running, r.size)
	}
	r.Version = status.Versions[status.Running[0]].RabbitMQ
	return nil
}

// ctl runs rabbitmqctl against the first node and returns its output.
func (r *rabbitMQ) ctl(ctx context.Context, args ...string) ([]byte, error) {
	c := exec.CommandContext(ctx, r.control, append([]string{"--quiet", "--node", "rabbit1@localhost"}, args...)...)
	c.Env = append(os.Environ(), r.env...)
	out, err := c.Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("rabbitmqctl %s: %w: %s", args[0], err, strings.TrimSpace(string(failed.Stderr)))
	}
	return out, err
}

// quorumQueue is a row of rabbitmqctl list_queues.
type quorumQueue struct {
	Name, Leader string
	Online       []string // nodes with a running replica
}

func (r *rabbitMQ) describe(ctx context.Context, queue string) (quorumQueue, error) {
	out, err := r.ctl(ctx, "--formatter", "json", "list_queues", "name", "leader", "online")
	if err != nil {
		return quorumQueue{}, err
	}
	var queues []quorumQueue
	if err := json.Unmarshal(out, &queues); err != nil {
		return quorumQueue{}, fmt.Errorf("%w in %s", err, out)
	}
	for _, q := range queues {
		if q.Name == queue {
			return q, nil
		}
	}
	return quorumQueue{}, fmt.Errorf("queue not found in %s", out)
}

// queueLeader returns the node that hosts the leader of a quorum queue.
func (r *rabbitMQ) queueLeader(ctx context.Context, queue string) (*localcluster.Process, error) {
	q, err := r.describe(ctx, queue)
	if err != nil {
		return nil, err
	}
	return r.find(strings.TrimSuffix(q.Leader, "@localhost"))
}

// awaitReplicas waits until every node accepts clients and runs a replica of a quorum queue.
func (r *rabbitMQ) awaitReplicas(ctx context.Context, clients []string, queue string) error {
	for i, p := range r.nodes {
		if err := awaitListening(ctx, p, clients[i]); err != nil {
			return err
		}
	}
	for { // rabbitmqctl takes long enough to need no pause
		if q, err := r.describe(ctx, queue); err != nil || len(q.Online) == r.size {
			return err
		}
	}
}

// awaitApplied waits until a node has applied what the first node has committed to a quorum queue.
// The broker does the polling, because each start of rabbitmqctl takes much CPU time.
func (r *rabbitMQ) awaitApplied(ctx context.Context, node int, queue string) error {
	_, err := r.ctl(ctx, "eval", fmt.Sprintf(`Queue = '%%2F_%s',
		#{commit_index := Committed} = ra:key_metrics({Queue, node()}),
		Await = fun Again() ->
			case catch ra:key_metrics({Queue, '%s@localhost'}) of
				#{last_applied := Applied} when Applied >= Committed -> ok;
				_ -> timer:sleep(100), Again()
			end
		end,
		Await().`, queue, r.nodes[node].Name))
	return err
}
