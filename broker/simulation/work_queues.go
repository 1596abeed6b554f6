package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

// meteredQueue has every limit on deliveries, and is paused now and then. fairQueue has only a
// fair-key. In both, a backlog of bulkTenant precedes the messages of other tenants.
const (
	meteredQueue = "metered"
	fairQueue    = "fair"
	bulkTenant   = "bulk"

	meteredUnacked, meteredKeyUnacked   = 6, 2
	meteredInterval, meteredKeyInterval = 40 * time.Millisecond, 100 * time.Millisecond
	// extraDeliveries allows for the first delivery of a few new leaders, whose rates start afresh.
	extraDeliveries = 4

	fairPrefetch = 2
	// maxOvertaking is how many messages of the backlog may pass a confirmed one of a new tenant: those
	// that were in flight, and one turn under each of a few leaders.
	maxOvertaking = 4 * fairPrefetch
)

// job is a delivery of a work queue whose acknowledgement has succeeded. It was therefore
// unacknowledged from before its arrival until the worker acknowledged it.
type job struct {
	id, tenant string
	arrived    time.Time
}

// workQueue runs the clients of one queue, and checks what its worker receives while the policy is
// in effect, which is until the publishing phase ends.
type workQueue struct {
	*Workload
	name string

	mu        sync.Mutex // guards the fields below
	jobs      []job
	overtaken map[string]int // jobs of the backlog so far, by confirmed message that has not arrived
	arrived   map[string]bool
}

// runWorkQueues starts the clients of meteredQueue and fairQueue.
func (w *Workload) runWorkQueues(name string, r *rand.Rand) {
	next := func() *rand.Rand { return rand.New(rand.NewPCG(r.Uint64(), 0)) }
	metered := &workQueue{Workload: w, name: meteredQueue, overtaken: map[string]int{}, arrived: map[string]bool{}}
	metered.publish(name+"m", next(), 60, 12, map[string]any{"fair-key": "tenant",
		"delivery-rate": fmt.Sprintf("%d/s", time.Second/meteredInterval), "max-unacked": meteredUnacked,
		"delivery-rate-per-key": fmt.Sprintf("%d/s", time.Second/meteredKeyInterval), "max-unacked-per-key": meteredKeyUnacked})
	metered.work(name+"mw", next(), 0, metered.checkLimits)
	metered.pauseRepeatedly(name+"o", next())
	fair := &workQueue{Workload: w, name: fairQueue, overtaken: map[string]int{}, arrived: map[string]bool{}}
	fair.publish(name+"f", next(), 100, 1, map[string]any{"fair-key": "tenant"})
	fair.work(name+"fw", next(), fairPrefetch, fair.checkTurns)
}

// publish sets the policy, and publishes the backlog and then three messages of some new tenants
// every few seconds. It deletes the policy when the publishing phase ends.
func (q *workQueue) publish(name string, r *rand.Rand, backlog, tenants int, definition map[string]any) {
	q.publishers.Go(func() {
		a := q.connect(q.producing, name, r)
		if a == nil {
			return
		}
		defer a.conn.Close(q.waiting)
		policy := client.Policy{Name: q.name, Pattern: "^" + q.name + "$", Definition: definition}
		for a.conn.PutPolicy(q.producing, policy) != nil { // the feature level may still be too low
			pause(q.producing, time.Second)
			if q.producing.Err() != nil {
				return
			}
		}
		var confirms sync.WaitGroup
		n := 0
		send := func(tenant string) (id string) {
			n++
			id = q.history.Publishing(name, n, q.name)
			m := client.Message{MessageID: id, Body: history.Small(id, 0), Headers: map[string]any{"tenant": tenant}}
			q.send(a, publish{"", q.name, m}, &confirms)
			return id
		}
		for range backlog {
			send(bulkTenant)
		}
		for round := 0; q.producing.Err() == nil; round++ {
			var ids []string
			for i := range 3 * tenants {
				ids = append(ids, send(fmt.Sprint(round, "-", i%tenants)))
			}
			confirms.Wait()
			q.mu.Lock()
			if !q.arrived[ids[0]] {
				q.overtaken[ids[0]] = 0
			}
			q.mu.Unlock()
			pause(q.producing, time.Duration(2000+r.IntN(3000))*time.Millisecond)
		}
		confirms.Wait()
		_ = a.conn.DeletePolicy(q.waiting, false, q.name) // only speeds up the rest of the run
	})
}

// work starts a consumer that collects deliveries for a random time, and then acknowledges them. It
// calls check with mu held and the number of new jobs, all of which were unacknowledged at once.
func (q *workQueue) work(name string, r *rand.Rand, prefetch uint32, check func(added int)) {
	q.consumers.Go(func() {
		a := q.connect(q.consuming, name, r)
		if a == nil {
			return
		}
		defer a.conn.Close(q.waiting)
		consumer := q.subscribe(a, q.name, prefetch)
		// Other publishers also use the queue. Only a message with a tenant shows that the policy is set.
		for hasPolicy := false; consumer != nil && q.consuming.Err() == nil; {
			hold := time.Duration(prefetch) * jobTime
			if r.IntN(12) == 0 {
				hold += 600 * time.Millisecond
			}
			deliveries, jobs := q.collect(a, consumer, hold)
			checked := hasPolicy && q.producing.Err() == nil
			hasPolicy = hasPolicy || slices.ContainsFunc(jobs, func(j job) bool { return j.tenant != "" })
			if jobs = q.acknowledge(deliveries, jobs); checked {
				q.mu.Lock()
				q.jobs = append(q.jobs, jobs...)
				check(len(jobs))
				q.mu.Unlock()
			}
		}
	})
}

// collect returns the next delivery, and those that arrive within hold after it.
func (q *workQueue) collect(a *agent, consumer *client.Consumer, hold time.Duration) (deliveries []*client.Delivery, jobs []job) {
	var end <-chan time.Time
	for {
		select {
		case d, ok := <-consumer.Deliveries():
			if !ok {
				if q.consuming.Err() == nil {
					q.history.Violation("the worker of %s ended: %v", q.name, consumer.Err())
				}
				<-q.consuming.Done()
				return nil, nil
			}
			tenant, _ := d.Headers["tenant"].(string)
			deliveries, jobs = append(deliveries, d), append(jobs, job{q.recordDelivery(a, d), tenant, time.Now()})
			q.mu.Lock()
			q.arrived[d.MessageID] = true
			delete(q.overtaken, d.MessageID)
			q.mu.Unlock()
			if q.producing.Err() != nil {
				hold = 0
			}
			if end == nil {
				end = time.After(hold + time.Millisecond)
			}
		case <-end:
			return deliveries, jobs
		case <-q.consuming.Done():
			return nil, nil
		}
	}
}

// acknowledge returns the jobs whose deliveries it has acknowledged.
func (q *workQueue) acknowledge(deliveries []*client.Delivery, jobs []job) (done []job) {
	acked := make([]bool, len(jobs))
	var acks sync.WaitGroup
	for i, d := range deliveries {
		acks.Go(func() {
			q.history.Settling(d.Queue, d.MessageID, false)
			if acked[i] = d.Ack(q.consuming) == nil; acked[i] {
				q.history.Acked(d.Queue, d.MessageID)
			}
		})
	}
	acks.Wait()
	for i, j := range jobs {
		if acked[i] {
			done = append(done, j)
		}
	}
	return done
}

// checkLimits checks the last jobs of meteredQueue against its policy.
func (q *workQueue) checkLimits(added int) {
	byTenant := map[string]int{}
	for end := len(q.jobs) - added + 1; end <= len(q.jobs); end++ {
		last := q.jobs[end-1]
		byTenant[last.tenant]++
		if byTenant[last.tenant] == meteredKeyUnacked+1 {
			q.history.Violation("tenant %s exceeds max-unacked-per-key with %s", last.tenant, last.id)
		}
		q.checkRate("delivery-rate", q.jobs[:end], meteredInterval, meteredUnacked, func(job) bool { return true })
		q.checkRate("delivery-rate-per-key", q.jobs[:end], meteredKeyInterval, meteredKeyUnacked,
			func(j job) bool { return j.tenant == last.tenant })
	}
	if added > meteredUnacked {
		q.history.Violation("%d deliveries exceed max-unacked, up to %s", added, q.jobs[len(q.jobs)-1].id)
	}
}

// checkRate checks every period that ends with the last job. The network may have delayed up to
// unacked deliveries into it.
func (q *workQueue) checkRate(limit string, jobs []job, interval time.Duration, unacked int, counts func(job) bool) {
	last, n := jobs[len(jobs)-1], 0
	for i := len(jobs) - 1; i >= 0; i-- {
		if !counts(jobs[i]) {
			continue
		}
		period := last.arrived.Sub(jobs[i].arrived)
		n++
		if n > unacked+extraDeliveries+int(period/interval) {
			q.history.Violation("%d deliveries in %v exceed %s, up to %s", n, period, limit, last.id)
			return
		}
	}
}

// checkTurns checks that the backlog of fairQueue does not keep a new tenant waiting.
func (q *workQueue) checkTurns(added int) {
	for _, j := range q.jobs[len(q.jobs)-added:] {
		for id := range q.overtaken {
			if j.tenant != bulkTenant {
				break
			}
			q.overtaken[id]++
			if q.overtaken[id] == maxOvertaking+1 {
				q.history.Violation("the key of %s starves behind the backlog of queue %s", id, q.name)
			}
		}
	}
}

// pauser pauses and resumes queues through the management API.
type pauser struct{ web *http.Client }

func (w *Workload) newPauser(name string) pauser {
	attachment := w.cluster.Net.Attach(name)
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return attachment.Dial(ctx, address) }
	return pauser{&http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}}
}

// put sends one request to a node. unknown says that it may still take effect.
func (p pauser) put(ctx context.Context, node, vhost, queue string, paused bool) (done, unknown bool) {
	action := map[bool]string{true: "pause", false: "resume"}[paused]
	request, _ := http.NewRequestWithContext(ctx, http.MethodPut,
		"http://guest:guest@"+node+":15672/api/queues/"+url.PathEscape(vhost)+"/"+queue+"/"+action, nil)
	response, err := p.web.Do(request)
	if err != nil {
		return false, true
	}
	_ = response.Body.Close()
	return response.StatusCode == http.StatusNoContent, response.StatusCode >= 500
}

// pauseRepeatedly pauses the queue now and then. Only the deliveries that were unacknowledged then
// may still arrive. A request without an answer may take effect at any time, so it ends the checks,
// and the queue is resumed until the run ends.
func (q *workQueue) pauseRepeatedly(name string, r *rand.Rand) {
	pauser := q.newPauser(name)
	uncertain := false // a resume may take effect late
	put := func(paused bool) bool {
		done, unknown := pauser.put(q.consuming, q.cluster.Names()[r.IntN(Nodes)], "/", q.name, paused)
		uncertain = uncertain || unknown && !paused
		return done
	}
	q.consumers.Go(func() {
		for q.consuming.Err() == nil {
			pause(q.producing, time.Duration(r.IntN(6000))*time.Millisecond)
			if q.producing.Err() == nil && put(true) && !uncertain {
				began := time.Now()
				pause(q.producing, 800*time.Millisecond)
				q.checkPaused(began)
			}
			for !put(false) && q.producing.Err() == nil {
				pause(q.producing, poll)
			}
			pause(q.consuming, time.Second)
		}
	})
}

func (q *workQueue) checkPaused(since time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := len(q.jobs) - meteredUnacked - 1; i >= 0 && q.jobs[i].arrived.After(since) {
		q.history.Violation("queue %s delivered %s while it was paused", q.name, q.jobs[len(q.jobs)-1].id)
	}
}
