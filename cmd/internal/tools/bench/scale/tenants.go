package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

const (
	tenantUser   = "tenant" // a policymaker of vhost, whose password is its name
	tenantBudget = 256 << 20
)

// checklist holds the limits of docs/operate/shared-clusters.md that some case needs.
var checklist = map[string]int64{"max-stored-bytes": 256 << 20, "max-topology-bytes": 8 << 20,
	"max-messages": 200_000, "max-channels": 1000, "max-transaction-copies": 50_000}

var tenants = fixture{flags: largeFlags, cases: []benchCase{
	{"tenant-headers", "N/5 empty messages with a header of 100 KB", asTenant((*cluster).largeHeaders, "max-stored-bytes")},
	{"tenant-bindings", "N/5 bindings with 100 KB of arguments", asTenant((*cluster).largeBindings, "max-topology-bytes")},
	{"tenant-channels", "N/200 connections with 2,047 channels each", asTenant((*cluster).manyChannels, "max-channels")},
	{"tenant-transaction", "transactions of N/2 publishes, and ever fewer, to 1,000 queues",
		asTenant((*cluster).wideTransaction, "max-transaction-copies")},
	{"tenant-fanout", "N/2 publishes to 1,000 queues", asTenant((*cluster).wideFanOut, "max-stored-bytes")},
	{"tenant-dead-letters", "a policy dead-letters N/4 messages in each of 1,000 queues",
		asTenant((*cluster).massDeadLetters, "max-stored-bytes", "max-messages")},
	{"tenant-policies", "100 policies with look-around take over N/2 queues", asTenant((*cluster).costlyPolicies)},
	{"tenant-array", "N/10,000 HTTP publishes whose header is an array of 15 MiB", asTenant((*cluster).largeArrays)},
	{"tenant-upload", "N/10,000 slow uploads of 64 MiB, while the other vhost publishes 5 MiB", asTenant((*cluster).slowUploads)},
	{"tenant-requests", "N/5,000 unfinished HTTP publishes and N/150 unread lists", asTenant((*cluster).stalledRequests)},
	{"tenant-shovels", "N/9 shovels that cannot connect, while the other vhost starts one", asTenant((*cluster).failingShovels)},
}}

// tenantCase is what one tenant does, including its setup. It returns a note.
type tenantCase func(*cluster, context.Context) (string, error)

// asTenant runs a case in a new vhost with the named limits. The case fails if publishers were
// blocked or a node exceeded its budget.
func asTenant(run tenantCase, limits ...string) func(*cluster, context.Context) (sample, error) {
	return func(c *cluster, ctx context.Context) (sample, error) {
		if err := c.newTenant(ctx, limits); err != nil {
			return sample{}, err
		}
		var note string
		before, errBefore := c.alarmsLogged()
		s, err := c.measureChange(ctx, func(ctx context.Context) (err error) {
			if note, err = run(c, ctx); err != nil {
				return err
			}
			return c.send(ctx, http.MethodDelete, nil, "vhosts", vhost)
		})
		s.note = note
		after, errAfter := c.alarmsLogged()
		return s, errors.Join(err, errBefore, errAfter, expect("alarms", after-before, 0),
			expect("within the memory budget", s.peak <= tenantBudget, true))
	}
}

type object = map[string]any

// send sends a request to the leader as the administrator.
func (c *cluster) send(ctx context.Context, method string, body object, path ...string) error {
	api, err := c.api(c.leader)
	if err != nil {
		return err
	}
	return api.Do(ctx, method, adminapi.Path(path...), body, nil)
}

func (c *cluster) newTenant(ctx context.Context, limits []string) (err error) {
	_ = c.send(ctx, http.MethodDelete, nil, "vhosts", vhost) // it exists unless a case has succeeded
	put := func(body object, path ...string) { err = errors.Join(err, c.send(ctx, http.MethodPut, body, path...)) }
	put(object{}, "vhosts", vhost)
	put(object{"password": tenantUser, "tags": "policymaker"}, "users", tenantUser)
	put(object{"configure": ".*", "write": ".*", "read": ".*"}, "permissions", vhost, tenantUser)
	for _, name := range limits {
		if !c.unlimited {
			put(object{"value": checklist[name]}, "vhost-limits", vhost, name)
		}
	}
	c.disconnect()
	return errors.Join(err, c.connect(ctx))
}

// alarmsLogged counts the alarms in the nodes' logs, which unlike a metric miss no short one.
func (c *cluster) alarmsLogged() (n int, err error) {
	for _, p := range c.nodes.Processes() {
		log, err := os.ReadFile(p.Log())
		if err != nil {
			return 0, err
		}
		n += bytes.Count(log, []byte("publishes blocked"))
	}
	return n, nil
}

// refusals counts the requests that a limit refused, which is a valid answer.
type refusals struct{ atomic.Int64 }

func (r *refusals) filter(err error) error {
	if errors.Is(err, client.ErrQueueFull) || errors.Is(err, client.ErrPreconditionFailed) {
		r.Add(1)
		return nil
	}
	return err
}

func (r *refusals) of(n int) string { return fmt.Sprintf("%d of %d refused", r.Load(), n) }

// bindAll binds n new queues to amq.fanout.
func (c *cluster) bindAll(ctx context.Context, n int) error {
	return c.forEach(ctx, n, func(ch *client.Channel, i int) error {
		if _, err := ch.DeclareQueue(ctx, client.Queue{Name: queueName(i), Durable: true}); err != nil {
			return err
		}
		return ch.Bind(ctx, "amq.fanout", queueName(i), "", nil)
	})
}

// flood publishes a message n times to the given number of queues, without waiting for confirms.
func (c *cluster) flood(ctx context.Context, n, queues int, m client.Message) (string, error) {
	err := c.bindAll(ctx, queues)
	confirms := make([]*client.Confirm, n)
	for i := 0; i < n && err == nil; i++ {
		confirms[i], err = c.ch.PublishAsync(ctx, "amq.fanout", "", m)
	}
	var refused refusals
	for i := 0; i < n && err == nil; i++ {
		_, err = confirms[i].Wait(ctx)
		err = refused.filter(err)
	}
	if err != nil {
		return "", err
	}
	return refused.of(n), c.purge(ctx, queueName(0), n-int(refused.Load()))
}

var largeTable = object{"padding": strings.Repeat("x", 100_000)}

func (c *cluster) largeHeaders(ctx context.Context) (string, error) {
	return c.flood(ctx, c.n/5, 1, client.Message{Headers: largeTable})
}

func (c *cluster) wideFanOut(ctx context.Context) (string, error) {
	return c.flood(ctx, c.n/2, min(c.n, 1000), client.Message{Body: smallBody(0)})
}

// massDeadLetters ends after two seconds without a new dead letter, because the limit holds some back.
func (c *cluster) massDeadLetters(ctx context.Context) (string, error) {
	if _, err := c.flood(ctx, c.n/4, min(c.n, 1000), client.Message{}); err != nil {
		return "", err
	}
	dead := client.Queue{Name: "dead", Durable: true}
	q, err := c.ch.DeclareQueue(ctx, dead)
	err = errors.Join(err, c.send(ctx, http.MethodPut, object{"pattern": `\d`, "definition": object{"max-length": 1,
		"dead-letter-exchange": "", "dead-letter-routing-key": dead.Name}}, "policies", vhost, "drop"))
	for before := q; err == nil; before = q {
		time.Sleep(2 * time.Second)
		if q, err = c.ch.DeclareQueue(ctx, dead); q.Messages > 0 && q.Messages == before.Messages {
			break
		}
	}
	return fmt.Sprintf("%d dead letters", q.Messages), err
}

func (c *cluster) largeBindings(ctx context.Context) (string, error) {
	var refused refusals
	err := c.bindAll(ctx, 1)
	for i := 0; i < c.n/5 && err == nil; i++ {
		err = refused.filter(c.ch.Bind(ctx, "amq.direct", queueName(0), fmt.Sprint(i), largeTable))
	}
	return refused.of(c.n / 5), err
}

// manyChannels keeps what it could open. A refusal closes only the connection that asked.
func (c *cluster) manyChannels(context.Context) (string, error) {
	var refused refusals
	for range max(c.n/200, 1) {
		conn, _, err := c.openAMQP(c.leader)
		if err == nil {
			defer conn.Close()
		}
		for i := 1; i < min(c.n, 2047) && err == nil; i++ {
			_, err = conn.Channel()
		}
		if err != nil {
			refused.Add(1)
		}
	}
	return refused.of(max(c.n/200, 1)), nil
}

func (c *cluster) wideTransaction(ctx context.Context) (string, error) {
	err := c.bindAll(ctx, min(c.n, 1000))
	for n := c.n / 2; err == nil; n = n * 4 / 5 {
		tx := c.ch.Tx()
		for i := range n {
			tx.Publish("amq.fanout", "", client.Message{Body: smallBody(i)})
		}
		if _, err = tx.Commit(ctx); err == nil {
			return fmt.Sprintf("the first to be accepted had %d", n), c.purge(ctx, queueName(0), n)
		}
		err = new(refusals).filter(err)
	}
	return "", err
}

// costlyPolicies uses names in which the patterns' literal text rules out little.
func (c *cluster) costlyPolicies(ctx context.Context) (string, error) {
	name := func(i int) string { return fmt.Sprintf("%d.team%d.orders", i, i%100) }
	err := c.forEach(ctx, c.n/2, func(ch *client.Channel, i int) error {
		_, err := ch.DeclareQueue(ctx, client.Queue{Name: name(i), Durable: true})
		return err
	})
	set := func(name, pattern string, priority int) {
		err = errors.Join(err, c.send(ctx, http.MethodPut, object{"pattern": pattern, "priority": priority,
			"apply-to": "queues", "definition": object{"max-length": 1000 + priority}}, "policies", vhost, name))
	}
	set("first", ".*", 10)
	for i := range min(c.n, 100) {
		set(fmt.Sprint("team", i), fmt.Sprintf(`(?i)^(?!amq\.).*team%d\..*(?<!\.dlq)$`, i), 0)
	}
	set("folded", "(?i)"+strings.Repeat(`[\x{42}-\x{1E942}]`, 50), 0)
	var queue struct{ Policy string }
	err = errors.Join(err, c.send(ctx, http.MethodDelete, nil, "policies", vhost, "first"),
		c.get(ctx, adminapi.Path("queues", vhost, name(7)), &queue))
	return "", errors.Join(err, expect("the policy of "+name(7), queue.Policy, "team7"))
}
