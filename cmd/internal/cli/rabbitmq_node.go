package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/config"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
)

// localNode answers the administration socket of rabbitmq-server for one node.
type localNode struct {
	config  *rabbitconf.Config
	initial rabbitconf.Translation
	cluster *clusterSettings // nil if the node has no ports for peers

	logLevel slog.LevelVar
	running  context.Context // ends when the node is told to stop; set before node

	mu   sync.Mutex // guards the fields below
	info adminsocket.Node
	node *server.Server // nil while the data directory is loaded, and if info.Stopped
	log  *slog.Logger   // set with node

	alarms alarmSettings // set before node
}

// socketPeer is the loopback address under which the socket's failed logins count, apart from those of
// local applications.
var socketPeer = net.IPv4(127, 255, 255, 254)

const (
	removedNode  = "this node was removed from its cluster; " + rejoinAdvice
	stillLoading = "the node is loading its data"
	// readyTimeout limits how long a follower waits for its leader before it describes itself as not ready.
	readyTimeout = 2 * time.Second
)

// newLocalNode reads and translates a site's configuration.
func newLocalNode(site rabbitconf.Site) (_ *localNode, err error) {
	l := &localNode{info: adminsocket.Node{Name: site.NodeName(), PID: os.Getpid()}}
	for _, flag := range []string{"config", "join", "bootstrap-expect", "default-user", "default-password", "default-password-file", "listen"} {
		if os.Getenv(variableOf(flag)) != "" {
			return nil, errors.New(variableOf(flag) + " does not apply to rabbitmq-server; use rabbitmq.conf, or run warren serve")
		}
	}
	if l.info.PluginsFile, err = filepath.Abs(site.PluginsFile()); err != nil {
		return nil, err
	}
	if l.info.Plugins, err = site.Plugins(); err != nil {
		return nil, err
	}
	if l.config, err = site.ReadConfig(); err != nil {
		return nil, err
	}
	l.info.ConfigFiles = l.config.Files
	if l.initial, err = l.translate(l.info.Plugins); err != nil {
		return nil, err
	}
	if l.cluster, err = newClusterSettings(site, l.initial.Cluster); l.cluster != nil {
		l.info.Name, l.info.Clustered = string(l.cluster.Self), true
	}
	return l, err
}

func (l *localNode) translate(plugins []string) (rabbitconf.Translation, error) {
	t := l.config.Translate(rabbitconf.RabbitMQServer, plugins, config.TotalMemory())
	return t, invalidSettings(fatalNotes(t))
}

func fatalNotes(t rabbitconf.Translation) (problems []string) {
	for _, note := range t.Notes {
		if note.Fatal {
			problems = append(problems, note.String())
		}
	}
	return problems
}

func (l *localNode) attach(node *server.Server, log *slog.Logger) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.node, l.log = node, log
	if l.cluster != nil {
		l.cluster.opened = time.Now()
		l.cluster.node.Store(node)
	}
}

func (l *localNode) current() (*server.Server, adminsocket.Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.node, l.info
}

func (l *localNode) describe(ctx context.Context) adminsocket.Node {
	node, info := l.current()
	if node == nil {
		info.NotReady = cmp.Or(info.NotReady, stillLoading)
		return info
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	if err := node.Ready(ctx); err != nil {
		info.NotReady = err.Error()
	}
	if node.Node().Removed() {
		info.NotReady = removedNode
	} else if info.NotReady != "" && info.Clustered && node.Node().Leadership().Server == "" {
		info.NotReady += "; if the other nodes run, look for a wrong cookie in the log, and run warren doctor"
	}
	raft, totals := node.Node(), node.Machine().Totals()
	info.State = &adminsocket.NodeState{ID: raft.Self().NodeID, ClusterName: node.Broker().ClusterName(),
		Formed: raft.ClusterID() != "", HasLeader: raft.Leadership().Server != "",
		Removed: raft.Removed(), Members: len(raft.Members()), Voters: len(raft.Voters()),
		Connections: int(node.Broker().Stats().Connections), Queues: totals.Queues, Vhosts: totals.Vhosts}
	if info.Clustered { // only the leader has that count, and it covers all nodes
		info.State.Connections, _ = node.Broker().Sockets()
	}
	return info
}

func (l *localNode) serveHTTP(w http.ResponseWriter, r *http.Request, account string) {
	in := json.NewDecoder(io.LimitReader(r.Body, 1<<20))
	out := json.NewEncoder(w) // its errors mean that the client has left
	fail := func(status int, reason string) { refuseRequest(w, status, reason) }
	node, _ := l.current()
	switch route := r.Method + " " + r.URL.Path; {
	case route == "GET "+adminsocket.NodePath:
		_ = out.Encode(l.describe(r.Context()))
	case route == "GET "+adminsocket.PeersPath:
		_ = out.Encode(l.cluster.missingPeers(r.Context()))
	case node == nil:
		fail(http.StatusServiceUnavailable, l.describe(r.Context()).NotReady)
	case route == "GET "+adminsocket.ClusterPath:
		status, _ := node.Broker().Status(r.Context()) // never fails: a silent member is reported as unreachable
		_ = out.Encode(status)
	case route == "POST "+adminsocket.ForgetPath:
		var name string
		if err := in.Decode(&name); err != nil {
			fail(http.StatusBadRequest, err.Error())
		} else if err := l.cluster.forget(r.Context(), node, name, w, account); err != nil {
			fail(http.StatusConflict, err.Error())
		}
	case route == "POST "+adminsocket.DrainPath:
		auditLocal(l.log, "node.drain", account)
		if err := node.Drain(r.Context()); err != nil {
			fail(http.StatusConflict, err.Error())
		}
	case route == "POST "+adminsocket.RevivePath:
		if err := node.Revive(); err != nil {
			fail(http.StatusConflict, err.Error())
		} else {
			auditLocal(l.log, "node.revive", account)
		}
	case route == "POST "+adminsocket.LoginPath:
		var login adminsocket.Login
		if err := in.Decode(&login); err != nil {
			fail(http.StatusBadRequest, err.Error())
		} else if err := node.Broker().Login(login.User, login.Password, &net.TCPAddr{IP: socketPeer}); err != nil {
			fail(http.StatusUnauthorized, err.Error())
		}
	case route == "PUT "+adminsocket.PluginsPath:
		var plugins []string
		if err := in.Decode(&plugins); err != nil {
			fail(http.StatusBadRequest, err.Error())
		} else if warnings, err := l.setPlugins(plugins, account); err != nil {
			fail(http.StatusConflict, err.Error())
		} else {
			_ = out.Encode(warnings)
		}
	case route == "POST "+adminsocket.AlarmPath:
		var alarm adminsocket.Alarm
		if err := in.Decode(&alarm); err != nil {
			fail(http.StatusBadRequest, err.Error())
		} else if warnings, err := l.setAlarm(r.Context(), alarm, account); err != nil {
			fail(http.StatusServiceUnavailable, err.Error())
		} else {
			_ = out.Encode(warnings)
		}
	case route == "POST "+adminsocket.LogLevelPath:
		if err := in.Decode(&l.logLevel); err != nil {
			fail(http.StatusBadRequest, err.Error())
		} else {
			auditLocal(l.log, "log_level.set", account, slog.String("log_level", l.logLevel.Level().String()))
		}
	default:
		node.Administer(w, r, account)
	}
}

func refuseRequest(w http.ResponseWriter, status int, reason string) {
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{"reason": reason}) // fails if the client has left
}

// auditLocal records a change that did not pass through the management API.
func auditLocal(log *slog.Logger, action, account string, details ...slog.Attr) {
	attrs := []slog.Attr{slog.String("audit", action), slog.String("user", account), slog.String("peer", "local")}
	log.LogAttrs(context.Background(), slog.LevelInfo, "administrative action", append(attrs, details...)...)
}

// setPlugins opens and closes the ports of plugins. No other setting can change while the node runs.
func (l *localNode) setPlugins(plugins []string, account string) (warnings []string, err error) {
	t, err := l.translate(plugins)
	if err != nil {
		return nil, err
	}
	flags := slices.Concat(slices.Collect(maps.Keys(t.Settings)), slices.Collect(maps.Keys(l.initial.Settings)))
	for _, flag := range slices.Compact(slices.Sorted(slices.Values(flags))) {
		switch now := t.Settings[flag].Values; {
		case slices.Equal(now, l.initial.Settings[flag].Values):
		case now != nil && strings.HasPrefix(flag, "tls-"):
			return nil, errors.New("these plugins change the node's TLS settings; repeat the command with --offline, and restart the node")
		case flag == "refuse-logins":
			warnings = append(warnings, "whether the management API accepts the password guest changes only when the node restarts")
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.node.ReplaceListeners(config.ParseListeners(t.Settings["listen"].Values)); err != nil {
		return nil, err
	}
	l.info.Plugins = plugins
	auditLocal(l.log, "plugins.set", account, slog.String("plugins", strings.Join(plugins, ",")))
	return warnings, nil
}
