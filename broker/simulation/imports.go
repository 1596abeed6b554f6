package simulation

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// importedVhost is the virtual host that definitionsTemplate describes.
const importedVhost = "imported"

// definitionsTemplate takes the number of the import. A message published to the exchange "later"
// is delayed and hashed to one of two queues, from which shovels move it to the queue "out". One of
// them does so through a federation link, into whose queue it puts the message. The link also feeds
// the queue "small", which is often full, and whose messages expire into "late". Each import gives
// "out" another TTL of over a month, which its messages keep.
const definitionsTemplate = `{
"global_parameters": [{"name": "import-%[1]d", "value": %[1]d}, {"name": "cluster_name", "value": "simulated"}],
"vhosts": [{"name": "imported", "description": "import %[1]d", "default_queue_type": "quorum",
	"delay_header": "delayed-exchanges"}],
"exchanges": [{"vhost": "imported", "name": "later", "type": "x-delayed-message", "durable": true,
	"arguments": {"x-delayed-type": "x-consistent-hash"}}],
"queues": [
	{"vhost": "imported", "name": "a", "durable": true},
	{"vhost": "imported", "name": "b", "durable": true, "arguments": {"x-message-deduplication": true}},
	{"vhost": "imported", "name": "late", "durable": true},
	{"vhost": "imported", "name": "small", "durable": true, "arguments": {"x-max-length": 1, "x-overflow": "reject-publish",
		"x-message-ttl": 500, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "late"}},
	{"vhost": "imported", "name": "out", "durable": true}],
"policies": [{"vhost": "imported", "name": "f", "pattern": "^amq.fanout", "definition": {"federation-upstream": "u"}},
	{"vhost": "imported", "name": "ttl", "pattern": "^out$", "definition": {"message-ttl": 3000000%03[1]d}}],
"bindings": [
	{"vhost": "imported", "source": "amq.fanout", "destination": "small", "destination_type": "queue", "routing_key": ""},
	{"vhost": "imported", "source": "amq.fanout", "destination": "out", "destination_type": "queue", "routing_key": ""},
	{"vhost": "imported", "source": "later", "destination": "a", "destination_type": "queue", "routing_key": "1"},
	{"vhost": "imported", "source": "later", "destination": "b", "destination_type": "queue", "routing_key": "2"}],
"parameters": [
	{"vhost": "imported", "component": "shovel", "name": "a", "value": {"src-uri": "amqp:///imported",
		"src-queue": "a", "dest-uri": "amqp:///imported", "dest-queue": "federation: amq.direct -> simulated:amq.fanout"}},
	{"vhost": "imported", "component": "federation-upstream", "name": "u",
		"value": {"uri": "amqp:///imported", "exchange": "amq.direct"}},
	{"vhost": "imported", "component": "shovel", "name": "b", "value": {"src-uri": "amqp:///imported",
		"src-queue": "b", "dest-uri": "amqp:///imported", "dest-queue": "out", "dest-keep-route": true}}]
}`

// messageTemplate takes the number of the message and its delay in ms.
const messageTemplate = `{"routing_key": "%[1]d", "payload": "%[1]d", "payload_encoding": "string",
"properties": {"delivery_mode": 2, "headers": {"x-delay": %[2]d, "x-deduplication-header": "%[1]d"}}}`

// importer imports definitions, publishes and logs out over HTTP. It never resends a request, and uses
// a new number for each, so a request that takes effect late cannot undo a confirmed one.
type importer struct {
	workload *Workload
	name     string
	rand     *rand.Rand
	web      http.Client

	imports, messages []int    // the numbers of the confirmed requests
	logouts           []string // the sessions of the confirmed logouts
}

// importDefinitions starts an importer that runs until the publishing phase ends. Its fields may be
// read once Workload.publishers is done.
func (w *Workload) importDefinitions(name string, r *rand.Rand) *importer {
	attachment := w.cluster.Net.Attach(name)
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return attachment.Dial(ctx, address) }
	im := &importer{workload: w, name: name, rand: r, web: http.Client{Timeout: 5 * time.Second,
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}}
	w.publishers.Go(func() {
		for n := 0; w.producing.Err() == nil; n++ {
			if len(im.imports) == 0 || r.IntN(4) == 0 {
				if im.post("definitions", fmt.Sprintf(definitionsTemplate, n)) {
					im.imports = append(im.imports, n)
				}
			} else if im.post("exchanges/imported/later/publish", fmt.Sprintf(messageTemplate, n, r.IntN(500))) {
				im.messages = append(im.messages, n)
			}
			if n%8 == 7 {
				im.logOut(w.cluster.Names()[n%Nodes])
			}
			pause(w.producing, time.Duration(r.IntN(800))*time.Millisecond)
		}
	})
	return im
}

// post sends a request to a random node and reports whether it was confirmed.
func (im *importer) post(path, body string) bool {
	node := im.workload.cluster.Names()[im.rand.IntN(Nodes)]
	response, err := im.web.Post("http://guest:guest@"+node+":15672/api/"+path, "", strings.NewReader(body))
	if err != nil {
		return false
	}
	defer response.Body.Close()
	answer, _ := io.ReadAll(response.Body)
	early := len(im.imports) == 0 && strings.Contains(string(answer), "feature level")
	partial := strings.Contains(string(answer), `"skipped":[{`)
	if response.StatusCode/100 == 4 && !early || partial {
		im.workload.history.Violation("%s: POST %s: %s %s", im.name, path, response.Status, answer)
	}
	return response.StatusCode/100 == 2
}

// missing describes the first confirmed change that a node lacks, or returns "".
func (im *importer) missing(m *fsm.Machine) string {
	for _, n := range im.imports {
		if value, _ := m.Parameter(0, "", fmt.Sprint("import-", n)); value != fmt.Sprint(n) {
			return fmt.Sprintf("the parameter of import %d", n)
		}
	}
	v, _ := m.Vhost(importedVhost)
	if s := m.VhostSettings(v.Number); len(im.imports) > 0 && (s.DefaultQueueType != "quorum" || !s.DelayByExchange) {
		return "the settings of the imported vhost"
	}
	for _, s := range append(m.Shovels(""), m.Upstreams("")...) {
		if s.Vhost == v && (s.SetterDeleted || len(s.DeletedVhosts) > 0) {
			return "the ties of shovel " + s.Name
		}
	}
	read := func(queue string) []fsm.Message {
		q, _ := m.Queue(v.Number, queue)
		messages, _, _ := m.Read(q.Number, 0, int(q.Messages), 1<<20, nil) // the next poll repeats a failed read
		return messages
	}
	moved, late := read("out"), read("late")
	for _, n := range im.messages {
		is := func(m fsm.Message) bool { return string(m.Body) == fmt.Sprint(n) }
		if i := slices.IndexFunc(moved, is); i < 0 {
			return fmt.Sprintf("message %d at the shovels' destination", n)
		} else if moved[i].Exchange == "amq.fanout" && !slices.ContainsFunc(late, is) {
			return fmt.Sprintf("the copy of message %d for the link's full queue", n)
		}
	}
	return ""
}

// compareImports waits until every node has the confirmed imports, annotations and logouts, and the
// shovels have moved the confirmed messages.
func (n *Nemesis) compareImports(im *importer) {
	for deadline := time.Now().Add(drainTimeout); ; time.Sleep(poll) {
		n.checkNodes()
		missing := func(i int) string {
			m := n.cluster.Server(i).Machine()
			return cmp.Or(im.missing(m), n.annotator.missing(m), im.missingLogout(n.cluster.Server(i).Broker().LoggedOut))
		}
		lacking := slices.DeleteFunc(n.cluster.Up(), func(i int) bool { return missing(i) == "" })
		if len(lacking) == 0 {
			return
		}
		if i := lacking[0]; time.Now().After(deadline) {
			n.history.Violation("%s lacks %s", n.cluster.machines[i].name, missing(i))
			return
		}
	}
}
