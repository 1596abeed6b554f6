package chaos

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/broker/history/mqttcheck"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
	"github.com/warrenmq/warren/cmd/internal/tools/driver"
)

// Options configures a run.
type Options struct {
	Executable string // path of the warren binary
	Duration   time.Duration
	Seed       uint64
	Rate       float64  // publishes per second, across all publishers
	Backlog    int      // bytes of large bodies that Run keeps queued at times; ignored with Target
	Dir        string   // directory for the nodes and the history; temporary if empty
	Faults     []string // names of the faults to inject; all if empty
	Loopback   bool     // use loopback relays even if network namespaces are available
	TLS        bool     // require TLS on all ports and a login, and run the clients as a stored user
	Target     *Target  // an existing cluster to test; Dir then holds only the history
	Log        io.Writer

	// Driver adds clients of another protocol to Run. It must be nil with a Target.
	Driver *driver.Driver
}

// run holds the state of one run: the cluster, the clients and the history.
type run struct {
	Options
	*workload
	cluster        *cluster
	injector       *injector
	native         *clients.Native                   // also an element of protocols
	resumable      *amqpcheck.Workload               // nil unless connections must survive leader changes
	mqtt           *mqttcheck.Workload               // nil unless the cluster serves MQTT
	streamProtocol *amqpcheck.StreamProtocolWorkload // nil unless it serves the stream protocol
	resuming       *amqpcheck.NativeWorkload         // nil unless native sessions must survive leader changes
	survival       *Survival                         // the result of resumable
	temporary      bool                              // Dir is removed at the end, unless the run failed
	historyFile    *historyFile
	begin          time.Time
	logMu          sync.Mutex // serializes writes to Log
}

func newRun(o Options) *run {
	r := &run{Options: o, begin: time.Now(), temporary: o.Dir == "", workload: &workload{history: history.New(), seed: o.Seed, rate: o.Rate / numPublishers, queues: queueSpecs}}
	if o.Driver != nil {
		r.queues = slices.Insert(slices.Clone(r.queues), len(r.queues)-1, queueSpec{name: drivenQueue})
	}
	// Violations are printed immediately, in case the run is interrupted.
	r.history.Tell(func(violation string) { r.print("VIOLATION: " + violation) })
	return r
}

// open starts a cluster and waits until it is healthy. If open succeeds, the caller must call
// close.
func open(ctx context.Context, o Options) (r *run, err error) {
	r = newRun(o)
	if err = r.prepare(); err != nil {
		if r.temporary {
			_ = os.RemoveAll(r.Dir)
		}
		return nil, err
	}
	r.logf("seed %d; three nodes in %s, connected by %s", r.Seed, r.Dir, r.cluster.net.Kind())
	for i := range r.cluster.nodes {
		if err == nil {
			err = r.cluster.start(i)
		}
	}
	if err == nil {
		_, err = r.cluster.awaitHealthy(ctx, formTimeout)
	}
	if err == nil && r.TLS {
		r.logf("TLS and a login are required; the clients use a stored user with restricted permissions")
		err = r.cluster.createUser(ctx)
	}
	if err != nil {
		dir, err := r.close(ctx, fmt.Errorf("the cluster did not form: %w", err))
		return nil, fmt.Errorf("%w; see the logs in %s", err, dir)
	}
	r.setUpClients(time.Second)
	return r, nil
}

// prepare creates the run's directory, lays out the cluster and selects the faults.
func (r *run) prepare() (err error) {
	if err = r.makeDir(); err != nil {
		return err
	}
	if r.cluster, err = newCluster(r.Executable, r.Dir, r.Loopback, smallDiskBytes+diskPerBacklogByte*r.Backlog); err == nil {
		n := r.newNemesis(r.cluster.names(), r.cluster.leader)
		r.injector = &injector{nemesis: n, cluster: r.cluster, history: r.history, workload: r.workload}
		n.faults = r.injector.faults()
		if err = n.restrict(r.Faults); err == nil && r.TLS {
			err = r.cluster.secure(r.Dir)
		} else {
			r.cluster.allowPlainText()
		}
		r.prepareSnapshotFault(n)
		if err != nil {
			err = errors.Join(err, r.cluster.close(false))
		}
	}
	if err != nil { // remove the history, so that the directory can be used again
		return errors.Join(err, r.historyFile.close(), os.Remove(r.historyFile.file.Name()))
	}
	return nil
}

// makeDir creates the run's directory and starts the history file in it.
func (r *run) makeDir() (err error) {
	if r.temporary {
		r.Dir, err = os.MkdirTemp("", "warren-chaos-")
	} else if err = os.MkdirAll(r.Dir, 0o755); err == nil {
		// Refuse the directory of an earlier run. Its nodes remember the message IDs, and would
		// discard this run's messages as duplicates.
		if _, old := os.Stat(filepath.Join(r.Dir, "history")); old == nil {
			err = fmt.Errorf("%s contains an earlier run; choose another directory", r.Dir)
		}
	}
	if err == nil {
		r.Dir, err = filepath.Abs(r.Dir) // each node has its own working directory
	}
	if err != nil {
		return err
	}
	if r.historyFile, err = newHistoryFile(filepath.Join(r.Dir, "history")); err != nil {
		return err
	}
	r.history.Record(r.historyFile)
	return nil
}

// setUpClients configures both protocols for the cluster, with the given heartbeat interval.
func (r *run) setUpClients(heartbeat time.Duration) {
	dial, access := r.cluster.net.Dial, r.cluster.access
	r.native = &clients.Native{Dial: dial, Servers: r.cluster.servers(),
		Options: append(access.Options(), client.WithPublishWindow(maxUnconfirmed, 32<<20), client.WithHeartbeat(heartbeat),
			ignoreLosses),
		Refused: func(name string, err error) { r.history.Violation("%s: a valid login was refused: %v", name, err) }}
	r.protocols = []clients.Protocol{r.native, &clients.AMQP{Dial: dial, URLs: r.cluster.urls(), TLS: access.TLS, Heartbeat: heartbeat}}
}

// close stops the nodes. After a violation or an error it keeps the history and the nodes' data and
// logs, and returns their directory.
func (r *run) close(ctx context.Context, err error) (dir string, _ error) {
	keep := r.history.Violated() || ctx.Err() == nil && err != nil
	if r.cluster != nil {
		err = errors.Join(err, r.cluster.close(keep))
	}
	err = errors.Join(err, r.historyFile.close())
	if keep {
		return r.Dir, err
	}
	if r.temporary {
		_ = os.RemoveAll(r.Dir)
	}
	return "", err
}

// historyFile is a buffered file. It is not safe for concurrent use.
type historyFile struct {
	*bufio.Writer
	file *os.File
}

func newHistoryFile(name string) (*historyFile, error) {
	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	return &historyFile{bufio.NewWriterSize(f, 1<<20), f}, nil
}

func (r *historyFile) close() error { return errors.Join(r.Flush(), r.file.Close()) }

// finish stops the nodes and runs the final checks on their logs and on the history.
func (r *run) finish() Result {
	result := Result{Seed: r.Seed, TLS: r.TLS, Seconds: time.Since(r.begin).Seconds()}
	if r.cluster != nil {
		result.Network = r.cluster.net.Kind()
		r.reportError("during the final shutdown: ", r.cluster.stopAll())
		r.reportError("reading the node logs: ", r.checkLogsForDivergence())
	}
	result.Violations, result.Counts = r.history.Finish(nil)
	return result
}

// reportError records a failed check as a violation, unless the run was interrupted.
func (r *run) reportError(prefix string, err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		r.history.Violation("%s%v", prefix, err)
	}
}

// logf writes a line to the log and to the history.
func (r *run) logf(format string, args ...any) {
	r.history.Note(format, args...)
	r.print(fmt.Sprintf(format, args...))
}

func (r *run) print(line string) {
	r.logMu.Lock()
	defer r.logMu.Unlock()
	fmt.Fprintf(r.Log, "%6.1f s  %s\n", time.Since(r.begin).Seconds(), line)
}
