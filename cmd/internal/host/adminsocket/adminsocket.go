// Package adminsocket is the Unix socket over which local commands reach a node without a password.
//
// The socket is in the directory admin of the data directory. Only root and the node's user can enter
// that directory, and the node also checks the user of each connection. It works only on Linux.
package adminsocket

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// The paths that the socket serves besides the management API.
const (
	NodePath    = "/node"    // GET returns a Node
	StopPath    = "/stop"    // POST stops the node; the socket closes last
	PluginsPath = "/plugins" // PUT takes the names of the enabled plugins, and returns warnings
	PeersPath   = "/peers"   // GET returns why a node that is not ready needs other nodes to start, or ""
	ClusterPath = "/cluster" // GET returns the cluster's status, as /v1/cluster does
	LoginPath   = "/login"   // POST checks a Login, and answers 401 if it is refused

	// These take a POST, and answer when they have taken effect.
	StopAppPath  = "/app/stop"  // closes the ports and the data directory; the process and the socket remain
	StartAppPath = "/app/start" // reads the settings, and opens them again
	ResetPath    = "/app/reset" // leaves the cluster and deletes the data, between those two; ?force deletes the last copy
	JoinPath     = "/app/join"  // takes a node's name, and answers 412 if the settings do not list it
	ForgetPath   = "/forget"    // takes a member's name, and removes it
	DrainPath    = "/drain"     // closes the messaging ports and their connections, and hands over leadership
	RevivePath   = "/revive"    // opens those ports again
	AlarmPath    = "/alarm"     // takes an Alarm, and returns warnings
	LogLevelPath = "/log-level" // takes a slog.Level
)

// Alarm changes the memory alarm or the disk alarm until the node stops. One of its pointers is set.
type Alarm struct {
	Disk   bool
	Bytes  *uint64  // the new limit
	Share  *float64 // the new limit, as a multiple of the host's memory
	Raised *bool    // whether the alarm is raised whatever the limit
}

// Login holds the credentials of a client on loopback.
type Login struct{ User, Password string }

// Node describes the process behind the socket.
type Node struct {
	Name        string // as RabbitMQ's commands call it
	NotReady    string // why it cannot serve clients; "" if it can
	Stopped     bool   // by StopAppPath
	PID         int
	PluginsFile string
	Plugins     []string // the enabled ones
	ConfigFiles []string
	Clustered   bool       // it has ports for peers
	State       *NodeState // nil until the data is loaded, and while Stopped
}

// IsProgressing reports whether a node that is not ready is loading its data or catching up.
func (n *Node) IsProgressing() bool {
	return !n.Clustered || n.State == nil || n.State.HasLeader && n.State.Voters > 1
}

// JoinTimeout is how long a command waits for a node that finds its peers, but cannot join them.
const JoinTimeout = 30 * time.Second

// NodeState is what a node knows without a leader.
type NodeState struct {
	ID, ClusterName                              string
	Formed                                       bool // it belongs to a cluster
	Removed                                      bool // from its cluster
	HasLeader                                    bool
	Members, Voters, Connections, Queues, Vhosts int
}

// Dir returns the private directory of the socket.
func Dir(dataDir string) string { return filepath.Join(dataDir, "admin") }

// address returns a path of the socket that is short enough for the kernel, while dir is open.
func address(dir *os.File) string { return fmt.Sprintf("/proc/self/fd/%d/socket", dir.Fd()) }

// Handler serves a request of the named account.
type Handler func(w http.ResponseWriter, r *http.Request, account string)

type connKey struct{}

// Serve opens the socket, and serves it until stop is called. It fails if another process serves it.
func Serve(dataDir string, handle Handler) (stop func(), err error) {
	path := Dir(dataDir)
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	_ = os.Chmod(path, 0o700) // Kubernetes widens the modes on a volume; some file systems have none
	held, err := os.OpenFile(filepath.Join(path, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := tryLock(held); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", dataDir, err), held.Close())
	}
	l, err := listen(path)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the administration socket in %s: %w", path, err), held.Close())
	}
	server := &http.Server{Handler: admit(handle), ReadHeaderTimeout: time.Minute,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) }}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) })
	return func() {
		_, _ = os.Remove(filepath.Join(path, "socket")), held.Close()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, _ = server.Shutdown(ctx), server.Close()
		serving.Wait()
	}, nil
}

func listen(path string) (net.Listener, error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	_ = os.Remove(address(dir)) // left by a crash
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: address(dir)})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	_ = os.Chmod(address(dir), 0o600)
	return l, nil
}

func admit(handle Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		uid, err := peerUID(r.Context().Value(connKey{}).(*net.UnixConn))
		if err != nil || uid != 0 && uid != os.Geteuid() {
			http.Error(w, `{"reason":"only root and the node's user may use this socket"}`, http.StatusForbidden)
			return
		}
		name := strconv.Itoa(uid)
		if account, err := user.LookupId(name); err == nil {
			name = account.Username
		}
		handle(w, r, "unix:"+name)
	}
}

// Transport carries HTTP requests to the socket, whatever their host.
func Transport(dataDir string) http.RoundTripper {
	return &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		dir, err := os.Open(Dir(dataDir))
		if err != nil {
			return nil, err
		}
		defer dir.Close()
		return new(net.Dialer).DialContext(ctx, "unix", address(dir))
	}}
}

// IsDown reports whether a request failed because no process serves the socket.
func IsDown(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
}

var errLocked = errors.New("another process is using it")

// Exclusive runs change while no other caller does, for commands that read an object and write it back.
func Exclusive(ctx context.Context, dataDir string, change func() error) error {
	dir, err := os.Open(Dir(dataDir))
	if err != nil {
		return err
	}
	defer dir.Close()
	for tryLock(dir) == errLocked { // NFS cannot lock a directory; the change then runs anyway
		if !poll.Sleep(ctx, 10*time.Millisecond) {
			return ctx.Err()
		}
	}
	return change()
}
