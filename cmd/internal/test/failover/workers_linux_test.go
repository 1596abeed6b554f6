//go:build processes && clients

package failover

import (
	"fmt"
	"syscall"
	"testing"
	"time"
)

const (
	workerTimeout  = 3 * time.Second // the consumer timeout
	workerFreeze   = 5 * time.Second
	workerPrefetch = 4
)

// framework describes a worker in testdata/clients/workers.
type framework struct {
	name        string
	interpreter string // empty for a compiled program
	file        string
	envelope    string // formats a job's name as the body of its message
	onLoss      lossResponse
}

// lossResponse is what a worker does when it loses its channel or connection.
type lossResponse int

const (
	keepsJobs  lossResponse = iota // recovers, while the running jobs continue
	reusesTags                     // likewise, but then acknowledges those jobs on the new channel
	endsJobs                       // recovers, and kills the running jobs
	exits                          // with an error, as on RabbitMQ
)

var frameworks = []framework{
	{"NestJS", "node", "nestjs.mjs", `{"pattern": "job", "data": %q}`, keepsJobs},
	{"Rascal", "node", "rascal.mjs", `%q`, keepsJobs},
	{"amqp-connection-manager", "node", "connection_manager.mjs", `%q`, keepsJobs},
	{"Celery", "python3", "celery_worker.py", `{"task": "job", "id": %[1]q, "args": [%[1]q], "kwargs": {}}`, endsJobs},
	{"aio-pika", "python3", "aio_pika_worker.py", `%q`, keepsJobs},
	{"pika", "python3", "pika_worker.py", `%q`, exits},
	{"amqp091-go", "", "amqp091_go", `%q`, reusesTags},
}

// workerFault is something that happens to a worker, or to the cluster that it uses.
type workerFault struct {
	name     string
	policy   string // keys for the queue, in addition to a dead-letter exchange
	prefetch int
	inject   func(*worker, *cluster)
	dead     int // the number of jobs that must be dead-lettered
}

var timeoutPolicy = fmt.Sprintf(`"consumer-timeout": %d`, workerTimeout.Milliseconds())

var workerFaults = []workerFault{
	{"rolling restart", `"delivery-limit": 1`, workerPrefetch, restartNodesUnderWorker, 0},
	{"hung job", timeoutPolicy, workerPrefetch, hangJob, 0},
	{"slow job", timeoutPolicy, workerPrefetch, finishJobAfterTimeout, 0},
	{"slower job", timeoutPolicy, workerPrefetch, finishJobAfterSecondRun, 0},
	// A crash counts for every job that the worker holds, so it takes one at a time.
	{"poison job", `"delivery-limit": 2`, 1, poisonWorker, 1},
	{"freeze", `"delivery-limit": 2`, workerPrefetch, freezeWorker, 0},
}

// Each worker meets each fault on its own cluster. Afterwards, the same process must finish the old
// jobs and new ones. The test restarts it only after a poison job, or if its library has no recovery.
func TestWorkersOnFrameworks(t *testing.T) {
	for _, fault := range workerFaults {
		for _, f := range frameworks {
			t.Run(fault.name+"/"+f.name, func(t *testing.T) {
				t.Parallel()
				c := startCluster(t, 3)
				leader := c.Leader()
				leader.awaitLatestFeatureLevel()
				w := &worker{t: t, framework: f}
				for _, n := range append(c.Followers(), leader) {
					w.urls = append(w.urls, c.access.AMQPURL(n.addr.amqp))
				}
				w.api = "http://guest:guest@" + leader.addr.http + "/api/"
				w.meet(fault, c)
			})
		}
	}
}

func (w *worker) meet(fault workerFault, c *cluster) {
	w.prepare(fault)
	w.start()
	w.send("before")
	w.awaitEvents("finished before", 1)
	w.awaitQueue("jobs", queueCounts{Consumers: 1})

	fault.inject(w, c)

	w.send(numbered("after", 10)...)
	for _, name := range w.sent {
		if name != "poison" {
			w.awaitEvents("finished "+name, 1)
		}
	}
	w.awaitQueue("jobs", queueCounts{Consumers: 1})
	w.awaitQueue("dead", queueCounts{Ready: fault.dead})
	w.t.Logf("%d jobs, %d runs, %d restarts of the worker", len(w.sent), w.count("started "), w.restarts)
}

// hangJob returns when a job has run again while its first run still hangs.
func hangJob(w *worker, _ *cluster) {
	w.send("stuck", "beside")
	w.awaitEvents("finished stuck", 1)
}

// finishJobAfterTimeout settles a job while the framework may still be handling the timeout.
func finishJobAfterTimeout(w *worker, _ *cluster) {
	w.send("stuck", "beside")
	w.awaitEvents("started stuck", 1)
	sleep(w.t, workerTimeout+1500*time.Millisecond)
	w.release()
	w.awaitEvents("finished stuck", 1)
}

// finishJobAfterSecondRun settles a job after the framework has recovered from the timeout.
func finishJobAfterSecondRun(w *worker, c *cluster) {
	hangJob(w, c)
	w.awaitQueue("jobs", queueCounts{Consumers: 1})
	w.release()
	if w.onLoss == keepsJobs || w.onLoss == reusesTags {
		w.awaitEvents("finished stuck", 2)
	}
}

func poisonWorker(w *worker, _ *cluster) {
	w.supervised = true
	w.send("poison", "behind")
	for run := range 3 { // each restart gets its own deadline
		w.awaitEvents("started poison", run+1)
	}
	w.awaitQueue("dead", queueCounts{Ready: 1})
	w.awaitEvents("finished behind", 1)
	w.supervised = false
	if runs := w.count("started poison\n"); runs != 3 {
		w.t.Errorf("the poison job ran %d times, want 3", runs)
	}
}

func freezeWorker(w *worker, _ *cluster) {
	w.fillPrefetch()
	w.signal(syscall.SIGSTOP)
	sleep(w.t, workerFreeze)
	w.signal(syscall.SIGCONT)
	w.release()
}

// restartNodesUnderWorker restarts each node twice, so that even a worker that knows only one
// address loses its jobs more often than the delivery limit allows.
func restartNodesUnderWorker(w *worker, c *cluster) {
	w.fillPrefetch()
	connection, runs := w.awaitHeldJobs(), w.prefetch
	for range 2 {
		for _, n := range c.nodes {
			before := connection
			n.Stop()
			n.Start()
			c.Ready()
			connection = w.awaitHeldJobs()
			if connection != before {
				runs += w.prefetch
			}
			// Celery ignores a connection that closes before its event loop has started.
			w.await("the jobs to run again", func() error { return w.hasLogged("started held", runs) })
		}
	}
	if w.onLoss == reusesTags { // each unknown tag closes the channel, which uses an attempt
		w.setPolicy(`"delivery-limit": 20`)
	}
	w.release()
}

// awaitHeldJobs returns the name of the connection on which the worker holds jobs.
func (w *worker) awaitHeldJobs() string {
	var jobs queueStatus
	w.await("the worker to hold jobs", func() error {
		dead, err := w.queue("dead")
		if err != nil {
			return err
		}
		if dead.Ready > 0 {
			w.t.Fatalf("%d jobs were dead-lettered", dead.Ready)
		}
		jobs, err = w.queue("jobs")
		if err == nil && (len(jobs.Details) != 1 || jobs.Unacked != w.prefetch) {
			return fmt.Errorf("got %+v", jobs)
		}
		return err
	})
	return jobs.Details[0].Channel.Connection
}

// fillPrefetch makes the worker hold as many jobs as it can, with as many again waiting.
func (w *worker) fillPrefetch() {
	w.send(numbered("held", 2*w.prefetch)...)
	for _, name := range numbered("held", w.prefetch) {
		w.awaitEvents("started "+name, 1)
	}
	w.awaitQueue("jobs", queueCounts{Consumers: 1, Ready: w.prefetch, Unacked: w.prefetch})
}

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, i+1))
	}
	return names
}
