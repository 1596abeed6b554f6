package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
	"github.com/warrenmq/warren/cmd/internal/host/config"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
	"github.com/warrenmq/warren/cmd/internal/host/recall"
	"github.com/warrenmq/warren/cmd/internal/host/systemd"
	"github.com/warrenmq/warren/fsm"
)

const rabbitMQServer = "rabbitmq-server"

const rabbitMQServerHelp = `Usage: rabbitmq-server [start] [-detached]

Runs a node of Warren %s with RabbitMQ's variables, rabbitmq.conf and enabled_plugins.
With -detached, it returns when the node is ready, or needs other nodes of its cluster to start.
See docs/start/replacing-rabbitmq.md.
`

// serveAsRabbitMQ runs a node with RabbitMQ's configuration.
func serveAsRabbitMQ(ctx context.Context, args []string, std Streams) error {
	args = slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == "start" })
	switch strings.TrimLeft(strings.Join(args, " "), "-") {
	case "", "detached":
	case "h", "help", "version":
		_, err := fmt.Fprintf(std.Out, rabbitMQServerHelp, server.Version())
		return err
	default:
		return exitError{64, errors.New("rabbitmq-server takes only -detached; put settings in rabbitmq.conf")}
	}
	site, err := rabbitconf.Locate(os.Environ())
	if err == nil {
		err = cmp.Or(site.ExportWarrenVariables(), site.CheckData())
	}
	if err == nil && !site.KeepsUser() {
		err = restartAsOwnerOf(site.DataDir())
	}
	if err != nil {
		return exitError{exitConfig, err}
	}
	local, err := newLocalNode(site)
	if err != nil {
		return exitError{exitConfig, err}
	}
	if len(args) > 0 {
		return detach(ctx, site)
	}
	app := &appRunner{site: site, dataDir: site.DataDir(), out: std.Out, requests: make(chan appRequest),
		recalls: make(chan recall.Call)}
	app.local.Store(local)
	app.state.needsPeers = func(ctx context.Context) bool { return app.local.Load().cluster.missingPeers(ctx) != "" }
	ctx, app.exit = context.WithCancelCause(ctx)
	defer app.exit(nil)
	closeSocket, err := adminsocket.Serve(app.dataDir, app.serveHTTP)
	if err != nil {
		return err
	}
	defer closeSocket()
	if file := site.PIDFile(); file != "" {
		_ = os.MkdirAll(filepath.Dir(file), 0o755) // the write reports a failure
		if err := os.WriteFile(file, fmt.Append(nil, os.Getpid()), 0o644); err != nil {
			return fmt.Errorf("RABBITMQ_PID_FILE: %w", err)
		}
		defer os.Remove(file)
	}
	if err := app.configure(local); err != nil {
		return err
	}
	app.state.opening.Store(true)
	defer app.state.notify(ctx, systemd.TakeSocket(), app.settings.CloseWithin.Duration, app.log)()
	return logStop(ctx, app.log, app.run)
}

func variableOf(flag string) string {
	return "WARREN_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// settingsOf returns validated settings, in which WARREN_ variables override the translation.
func settingsOf(t rabbitconf.Translation, dataDir string) (*serve, error) {
	values := map[string]string{"data-dir": dataDir}
	for flag, s := range t.Settings {
		if values[flag] = s.Values[0]; s.IsList {
			values[flag] = kong.JoinEscaped(s.Values, ',')
		}
	}
	if amqp := values["amqp-addr"]; !strings.HasSuffix(amqp, ":5672") && !strings.HasSuffix(values["amqps-addr"], ":5671") {
		values["native-addr"] = "127.0.0.1:0" // the host may run several nodes
	}
	for flag, secret := range t.Secrets {
		values[flag] = filepath.Join(adminsocket.Dir(dataDir), flag)
		if stored, _ := os.ReadFile(values[flag]); string(stored) == secret { // a node must start on a full disk
			continue
		}
		if err := atomicfile.Replace(values[flag], []byte(secret), 0o600); err != nil {
			return nil, err
		}
	}
	var args []string
	for _, flag := range slices.Sorted(maps.Keys(values)) {
		if os.Getenv(variableOf(flag)) == "" {
			args = append(args, "--"+flag+"="+values[flag])
		}
	}
	s, err := parseServe(args)
	if err != nil {
		return nil, err
	}
	problems := s.Problems()
	for i, problem := range problems {
		if flag, _, _ := strings.Cut(strings.TrimPrefix(problem, "--"), ":"); t.Settings[flag].Origin != "" && os.Getenv(variableOf(flag)) == "" {
			problems[i] = t.Settings[flag].Origin + ": " + problem
		}
	}
	return s, invalidSettings(problems)
}

func (s *serve) openLocalNode(local *localNode, log *slog.Logger) (*server.Server, error) {
	node, err := s.open(Streams{Out: io.Discard}, log, func(c *server.Config) {
		c.Definitions.Seed, c.Definitions.SkipUnchanged = local.initial.Seed, local.initial.SkipUnchanged
		c.Listeners = append([]server.Listener{}, c.Listeners...) // plugins can add some
		c.AMQPAdvertise, c.HTTPAdvertise = "", ""                 // the API then shows the interfaces, as in RabbitMQ
		c.Broker.NodeName = local.info.Name
		if local.cluster == nil {
			c.Cluster.Alone = true
		} else {
			local.cluster.apply(c)
		}
		local.alarms = alarmSettings{budget: c.Memory.Budget,
			memory: alarmSetting{limit: c.Memory.Budget}, disk: alarmSetting{limit: c.MinDiskFree}}
	})
	return node, inRabbitMQTerms(err)
}

// inRabbitMQTerms replaces the flags in a node's error with the settings from which they came.
func inRabbitMQTerms(err error) error {
	failed, ok := errors.AsType[exitError](err)
	if !ok {
		return err
	}
	keys := strings.NewReplacer("--amqp-addr", "port in listeners.tcp", "--amqps-addr", "port in listeners.ssl",
		"--http-addr", "management.tcp.port", "listen for http clients", "listen for http clients (management.tcp.port)",
		"--native-addr", "WARREN_NATIVE_ADDR", "--load-definitions", "load_definitions", "--raft-addr", "RABBITMQ_DIST_PORT",
		"--gossip-addr or stop the process that uses it",
		"ERL_EPMD_PORT on all nodes, or stop Erlang's epmd, which uses that port (systemctl disable --now epmd.socket epmd)")
	return exitError{failed.status, errors.New(keys.Replace(err.Error()))}
}

// runLocalNode runs the attached node, and announces when it is ready.
func (s *serve) runLocalNode(ctx context.Context, local *localNode, out io.Writer) error {
	node, _ := local.current()
	waiting, stop := context.WithCancel(ctx)
	var announcing sync.WaitGroup
	defer announcing.Wait()
	defer stop()
	announcing.Go(func() {
		if poll.Until(waiting, 5*time.Millisecond, func() error { return node.Ready(waiting) }) == nil {
			s.announce(node, out, len(rabbitconf.ActivePlugins(local.describe(waiting).Plugins)))
		}
	})
	return inRabbitMQTerms(run(ctx, node))
}

// announce logs the lines for which scripts wait, whatever the log level.
func (s *serve) announce(node *server.Server, out io.Writer, plugins int) {
	log := (&config.Serve{LogFormat: s.LogFormat}).Logger(out)
	for _, l := range append([]server.Listener{{Protocol: "amqp", Addr: node.AMQPAddr()}, {Protocol: "amqps", Addr: node.AMQPSAddr()},
		{Protocol: "http", Addr: node.HTTPAddr()}, {Protocol: "native", Addr: node.NativeAddr()}}, config.ParseListeners(s.Listen)...) {
		kind := cmp.Or(map[string]string{"amqp": "TCP", "amqps": "TLS (SSL)", "mqtt": "MQTT TCP", "mqtts": "MQTT TLS",
			"stomp": "STOMP TCP", "stomps": "STOMP TLS", "stream": "Stream TCP",
			"streams": "Stream TLS"}[strings.TrimPrefix(l.Protocol, "web-")], l.Protocol)
		if host, port, err := net.SplitHostPort(l.Addr); err == nil {
			log.Info("started " + kind + " listener on " + net.JoinHostPort(cmp.Or(strings.TrimPrefix(host, "0.0.0.0"), "::"), port))
		}
	}
	if _, chosen := node.Machine().Parameter(0, "", fsm.RabbitMQDefaultsParameter); !chosen {
		log.Warn("this node's data keeps Warren's defaults: the MQTT topic a/b.c has the key a.b/c, and delivery-limit applies " +
			"to queues without a type; to choose, run rabbitmqctl set_global_parameter " + fsm.RabbitMQDefaultsParameter + " true or false")
	}
	if _, remote := node.Broker().GuestLogins(); remote {
		log.Warn("guest can log in from other hosts with the password guest; run rabbitmqctl change_password guest, " +
			"or set RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS before the first start")
	}
	log.Info(fmt.Sprintf("Server startup complete; %d plugins started.", plugins),
		"product", "Warren", "version", server.Version(), "data", s.DataDir)
}
