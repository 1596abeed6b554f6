package simulation

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// operator changes the queues of accountedVhost, removes their messages, and uses the trash. It
// ignores errors: the ledger must balance whether or not a request takes effect, and
// TestAccountingCoverage fails if a kind of request never does.
type operator struct {
	*Workload
	*agent
	web *http.Client
}

func (w *Workload) operate(a *agent) {
	o := operator{w, a, w.newPauser(a.name + "h").web}
	o.changeLaterExchange(accountedQueues[0])
	for ; o.producing.Err() == nil; pause(o.producing, time.Duration(a.rand.IntN(300))*time.Millisecond) {
		queue := oneOf(a.rand, accountedQueues...)
		if _, err := a.ch.DeclareQueue(o.producing, client.Queue{Name: queue, Passive: true}); err != nil {
			o.declare(queue)
		} else {
			o.step(queue)
		}
	}
}

func (o operator) step(queue string) {
	ctx, r := o.producing, o.rand
	switch n := r.IntN(29); {
	case n < 3:
		_, _ = o.ch.Purge(ctx, queue)
	case n < 5:
		_, _ = o.ch.DeleteQueue(ctx, queue, false, false)
	case n < 7:
		_, _ = o.conn.Move(ctx, client.Move{Queue: queue, Target: native.MoveToNowhere, Limit: uint64(1 + r.IntN(3))}, nil)
	case n < 8:
		_, _ = o.conn.Move(ctx, client.Move{Queue: queue, Target: native.MoveToQueue, To: oneOf(r, accountedQueues...),
			Evict: r.IntN(2) == 0}, nil)
	case n < 11:
		o.putPolicy(queue)
	case n < 12:
		_ = o.conn.DeletePolicy(ctx, false, queue)
	case n < 14:
		o.request(http.MethodPut, "vhosts/"+accountedVhost,
			map[string]any{"trash_ms": oneOf[uint64](r, 0, 1500, fsm.DefaultTrashTime, fsm.DefaultTrashTime)}, nil)
	case n < 15:
		o.request(http.MethodPost, "queues/"+accountedVhost+"/"+queue+"/move", map[string]any{"target": "nowhere", "limit": 2, "trash": true}, nil)
	case n < 17:
		o.changeLaterExchange(queue)
	case n < 19:
		o.runShovel(queue)
	default:
		o.useTrash(queue)
	}
}

func (o operator) changeLaterExchange(queue string) {
	if o.rand.IntN(3) == 0 {
		_ = o.ch.DeleteExchange(o.producing, laterExchange, false)
	}
	_ = o.ch.DeclareExchange(o.producing, client.Exchange{Name: laterExchange, Kind: "x-delayed-message", Transient: true,
		Arguments: map[string]any{"x-delayed-type": "direct"}})
	_ = o.ch.Bind(o.producing, laterExchange, queue, queue, nil)
}

// runShovel has a shovel read a queue for a moment, with a key that may match no binding.
func (o operator) runShovel(queue string) {
	if status, err := o.conn.ClusterStatus(o.producing); err != nil || status.FeatureLevel < fsm.LevelFullTrash {
		return // the shovel would destroy what it cannot route
	}
	_ = o.ch.DeclareExchange(o.producing, client.Exchange{Name: forwardExchange, Kind: "direct"})
	_, _ = o.ch.DeclareQueue(o.producing, client.Queue{Name: forwardedQueue})
	_ = o.ch.Bind(o.producing, forwardExchange, forwardedQueue, forwardedQueue, nil)
	shovel := map[string]any{"src-uri": "amqp:///" + accountedVhost, "src-queue": queue, "src-predeclared": true,
		"dest-uri": "amqp:///" + accountedVhost, "dest-exchange": forwardExchange,
		"dest-exchange-key": oneOf(o.rand, forwardedQueue, "typo")}
	if o.rand.IntN(2) == 0 {
		shovel["dest-unroutable"] = "drop"
	}
	const path = "parameters/shovel/" + accountedVhost + "/s"
	o.request(http.MethodPut, path, map[string]any{"value": shovel}, nil)
	pause(o.producing, time.Duration(o.rand.IntN(700))*time.Millisecond)
	o.request(http.MethodDelete, path, nil, nil)
}

// randomFeatures returns settings that are valid as a policy, and with the prefix "x-" as arguments.
func randomFeatures(r *rand.Rand) map[string]any {
	f := map[string]any{}
	if r.IntN(4) == 0 {
		f["message-ttl"] = oneOf(r, 0, 300, 1500, 3000)
	}
	if r.IntN(3) == 0 {
		f["max-length"], f["overflow"] = 2+r.IntN(6), oneOf(r, "drop-head", "drop-head", "reject-publish", "reject-publish-dlx")
	}
	if r.IntN(3) == 0 { // to one queue at most, which may be missing or the queue itself
		f["dead-letter-exchange"], f["dead-letter-routing-key"] = oneOf(r, "", "", "", "missing"), oneOf(r, accountedQueues...)
	}
	if r.IntN(5) == 0 {
		f["deduplication-header"], f["deduplication-window"] = "key", 3000
	}
	if r.IntN(4) == 0 {
		f["delayed-retry-min"], f["delayed-retry-max"] = 100, 2000
	}
	if r.IntN(8) == 0 {
		f["expires"] = 500 + r.IntN(2000)
	}
	return f
}

func (o operator) declare(queue string) {
	r := o.rand
	q := client.Queue{Name: queue, Durable: true, Arguments: map[string]any{}}
	for key, value := range randomFeatures(r) {
		q.Arguments["x-"+key] = value
	}
	if r.IntN(2) == 0 {
		q.Arguments["x-queue-type"], q.Arguments["x-delivery-limit"] = "quorum", r.IntN(2)
		if q.Arguments["x-dead-letter-exchange"] != nil && r.IntN(2) == 0 {
			q.Arguments["x-dead-letter-strategy"], q.Arguments["x-overflow"] = "at-least-once", "reject-publish"
		}
	} else if q.AutoDelete = r.IntN(3) == 0; r.IntN(3) == 0 {
		q.Arguments["x-max-priority"] = 2
	}
	if r.IntN(8) == 0 && q.Arguments["x-deduplication-header"] == nil {
		q.Arguments["x-message-deduplication"] = true
	}
	_, _ = o.ch.DeclareQueue(o.producing, q)
	if r.IntN(3) > 0 {
		_ = o.ch.Bind(o.producing, spreadExchange, queue, "", nil)
	}
	if r.IntN(2) == 0 {
		o.putPolicy(queue)
	}
}

func (o operator) putPolicy(queue string) {
	definition := randomFeatures(o.rand)
	if o.rand.IntN(3) > 0 {
		definition["deliver-at-header"] = "eta"
	}
	if o.rand.IntN(4) == 0 {
		definition["delivery-limit"] = o.rand.IntN(2)
	}
	_ = o.conn.PutPolicy(o.producing, client.Policy{Name: queue, Pattern: "^" + queue + "$", Definition: definition})
}

// useTrash deletes an entry, or restores it to its own queue or to the given one.
func (o operator) useTrash(queue string) {
	var entries []struct{ ID uint64 }
	o.request(http.MethodGet, "trash/"+accountedVhost, nil, &entries)
	if len(entries) == 0 {
		return
	}
	entry := fmt.Sprint("trash/", accountedVhost, "/", oneOf(o.rand, entries...).ID)
	if o.rand.IntN(4) == 0 {
		o.request(http.MethodDelete, entry, nil, nil)
		return
	}
	options := map[string]any{}
	if o.rand.IntN(2) == 0 {
		options["to"] = queue
	}
	if o.rand.IntN(2) == 0 {
		options["limit"] = 1 + o.rand.IntN(3)
	}
	o.request(http.MethodPost, entry+"/restore", options, nil)
}

// request calls the leader's management API. body and response may be nil.
func (o operator) request(method, path string, body map[string]any, response any) {
	node, _, _ := net.SplitHostPort(o.conn.Leader())
	if node == "" {
		return
	}
	var encoded []byte
	if body != nil {
		encoded, _ = json.Marshal(body)
	}
	request, _ := http.NewRequestWithContext(o.producing, method, "http://guest:guest@"+node+":15672/api/"+path, bytes.NewReader(encoded))
	request.Header.Set("Content-Type", "application/json")
	if got, err := o.web.Do(request); err == nil {
		if response != nil {
			_ = json.NewDecoder(got.Body).Decode(response)
		}
		_ = got.Body.Close()
	}
}
