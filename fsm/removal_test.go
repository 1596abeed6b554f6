package fsm

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// sourceFunctions returns the functions of a package by file, without its tests.
func sourceFunctions(t *testing.T, dir string) map[string][]*ast.FuncDecl {
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	must(t, err)
	functions := map[string][]*ast.FuncDecl{}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		must(t, err)
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok {
				functions[name] = append(functions[name], f)
			}
		}
	}
	return functions
}

// methodsUsed returns the names that f selects from a variable or a field with one of the given names.
func methodsUsed(f *ast.FuncDecl, receivers ...string) (names []string) {
	ast.Inspect(f, func(n ast.Node) bool {
		if method, ok := n.(*ast.SelectorExpr); ok {
			receiver, _ := method.X.(*ast.Ident)
			if field, ok := method.X.(*ast.SelectorExpr); ok {
				receiver = field.Sel
			}
			if receiver != nil && slices.Contains(receivers, receiver.Name) {
				names = append(names, method.Sel.Name)
			}
		}
		return true
	})
	return names
}

// removingMethods returns the methods of msgstore.Queue that can remove a message. All of them report
// the watched ones.
func removingMethods(t *testing.T) map[string]bool {
	removing, functions := map[string]bool{"reportRemoved": true}, sourceFunctions(t, "internal/msgstore")
	for before := 0; before < len(removing); {
		before = len(removing)
		for _, list := range functions {
			for _, f := range list {
				if slices.ContainsFunc(methodsUsed(f, "q"), func(name string) bool { return removing[name] }) {
					removing[f.Name.Name] = true
				}
			}
		}
	}
	return removing
}

func TestRule37EveryRemovalNamesItsReason(t *testing.T) {
	removing, found := removingMethods(t), 0
	for file, functions := range sourceFunctions(t, ".") {
		for _, f := range functions {
			for _, method := range methodsUsed(f, "messages", "m") {
				if !removing[method] {
					continue
				}
				found++
				parameters := f.Type.Params.List
				if file != "removal.go" || parameters[len(parameters)-1].Names[0].Name != "why" {
					t.Errorf("%s in %s calls %s: use a function of removal.go, which takes a reason", f.Name, file, method)
				}
			}
		}
	}
	if found < 7 {
		t.Errorf("found only %d removals", found)
	}
}

func formatDiscards(counts []DiscardCount) string {
	var all []string
	for _, c := range counts {
		all = append(all, fmt.Sprint(c.Reason, "=", c.Messages))
	}
	return strings.Join(all, " ")
}

func TestDiscardsAreCountedByReason(t *testing.T) {
	all, owner := []Run{{From: 1, To: 9}}, Session{Term: 1, Number: 1}
	durable := func(arguments ...any) PutQueue {
		return PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable(arguments...)}
	}
	delay := func(exchange string) *Publish { return withHeaders(exchange, "q", "late", "x-delay", int32(5)) }
	for _, c := range []struct {
		name         string
		queue        PutQueue // has two messages before act
		act          func(w *harness, q uint64)
		cluster, own string
	}{
		{"an acknowledgement", durable(), func(w *harness, q uint64) { w.do(Settle{Queue: q, Runs: all}) }, "", ""},
		{"a move", durable(), func(w *harness, q uint64) {
			w.do(&Move{Queue: q, Messages: []Moved{{Sequence: 1, To: w.queue("to")}}})
		}, "", ""},
		{"a routed dead letter", durable("x-dead-letter-exchange", "", "x-dead-letter-routing-key", "to"), func(w *harness, q uint64) {
			w.queue("to")
			w.do(Settle{Queue: q, Kind: Reject, Runs: all}, &DeadLetter{Queue: q, Sequence: 1})
		}, "", ""},
		{"an unroutable dead letter", durable("x-dead-letter-exchange", "none"), func(w *harness, q uint64) {
			w.do(Settle{Queue: q, Kind: Reject, Runs: all}, &DeadLetter{Queue: q, Sequence: 1})
		}, "dead_letter_unroutable=1", "dead_letter_unroutable=1"},
		{"a dead letter that a full queue passes on", durable("x-dead-letter-exchange", "", "x-dead-letter-routing-key", "to"), func(w *harness, q uint64) {
			w.do(PutQueue{Vhost: 1, Name: "to", Durable: true,
				Arguments: encodeTable("x-max-length", int32(0), "x-overflow", "reject-publish-dlx", "x-dead-letter-exchange", "")})
			w.do(Settle{Queue: q, Kind: Reject, Runs: all}, &DeadLetter{Queue: q, Sequence: 1})
		}, "", ""},
		{"a dead letter that a full queue refuses", durable("x-dead-letter-exchange", "", "x-dead-letter-routing-key", "to"), func(w *harness, q uint64) {
			w.do(PutQueue{Vhost: 1, Name: "to", Durable: true, Arguments: encodeTable("x-max-length", int32(0), "x-overflow", "reject-publish-dlx")})
			w.do(Settle{Queue: q, Kind: Reject, Runs: all}, &DeadLetter{Queue: q, Sequence: 1})
		}, "dead_letter_unroutable=1", "dead_letter_unroutable=1"},
		{"a dead letter that its exchange has seen", durable("x-dead-letter-exchange", "once"), func(w *harness, q uint64) {
			w.queue("to")
			m := withHeaders("once", "", "twice", "x-deduplication-header", "id")
			w.do(PutExchange{Vhost: 1, Name: "once", Type: route.Deduplicating, Arguments: encodeTable("x-cache-size", int32(9))},
				PutBinding{Vhost: 1, Source: "once", Destination: "to"}, m)
			w.do(Settle{Queue: q, Kind: Reject, Runs: all}, &DeadLetter{Queue: q, Sequence: 1, Message: *m})
		}, "duplicate=1", ""},
		{"a purge", durable(), func(w *harness, q uint64) {
			w.do(deliverAtPolicy("^q$", "eta"), w.job("", "q", "job"), Purge{Queue: q, Held: []Run{{From: 1, To: 1}}})
		}, "purged=2", "purged=2"},
		{"a deletion", durable(), func(w *harness, q uint64) {
			w.do(deliverAtPolicy("^q$", "eta"), w.job("", "q", "job"), DeleteQueue{Vhost: 1, Name: "q"})
		}, "deleted=3", ""},
		{"x-expires", durable("x-expires", int32(1)), func(w *harness, q uint64) {
			w.do(DeleteUnused{Queue: q, Since: w.now})
		}, "auto_deleted=2", ""},
		{"a delivery limit", durable("x-queue-type", "quorum", "x-delivery-limit", int32(0)), func(w *harness, q uint64) {
			w.do(Settle{Queue: q, Kind: Return, Runs: all})
		}, "delivery_limit=2", "delivery_limit=2"},
		{"a rejection and a length limit", durable("x-max-length", int32(1)), func(w *harness, q uint64) {
			w.do(Settle{Queue: q, Kind: Reject, Runs: all})
		}, "rejected=1 maxlen=1", "rejected=1 maxlen=1"},
		{"a TTL", durable("x-message-ttl", int32(1)), func(w *harness, q uint64) {
			w.now += 1000
			w.do(Expire{Queue: q, Runs: all})
		}, "expired=2", "expired=2"},
		{"retention", streamNamed("q", "x-max-length-bytes", int32(1)), func(*harness, uint64) {}, "retention=1", "retention=1"},
		{"a duplicate", durable("x-message-deduplication", true), func(w *harness, _ uint64) {
			m := withHeaders("", "q", "twice", "x-deduplication-header", "id")
			w.do(m, m)
		}, "duplicate=1", "duplicate=1"},
		{"chosen messages", durable(), func(w *harness, q uint64) {
			w.do(DeleteMessages{Queue: q, Runs: []Run{{From: 1, To: 1}}}, DeleteCorrupt{Queue: q, Runs: all})
		}, "erased=1 corrupt=1", "erased=1 corrupt=1"},
		{"a replaced and a cancelled job", durable(), func(w *harness, _ uint64) {
			w.do(deliverAtPolicy("^q$", "eta"), w.jobWithID("", "q", "1", "id"), w.jobWithID("", "q", "2", "id"), cancellation("id"))
		}, "replaced=1 cancelled=1", "replaced=1 cancelled=1"},
		{"an exclusive queue", PutQueue{Vhost: 1, Name: "q", Exclusive: true, Owner: owner}, func(w *harness, _ uint64) {
			w.do(ClientGone{Session: owner})
		}, "session_ended=2", ""},
		{"a cold start", durable(), func(w *harness, _ uint64) {
			w.do(&Publish{Vhost: 1, RoutingKey: "q"}, LeaderStarted{Leader: "n1", Cold: true}, DropTransient{Limit: 9})
		}, "transient=1", "transient=1"},
		{"an unroutable delayed message", durable(), func(w *harness, _ uint64) {
			w.do(delayedExchange("e", true), delay("e"))
			w.releaseDue(10)
		}, "delayed_unroutable=1", ""},
		{"a deleted exchange", durable(), func(w *harness, _ uint64) {
			w.do(delayedExchange("e", true), delay("e"), DeleteExchange{Vhost: 1, Name: "e"})
		}, "exchange_deleted=1", ""},
		{"a deleted vhost", durable(), func(w *harness, _ uint64) {
			w.do(delayedExchange("e", true), delay("e"), DeleteVhost{Name: "/"})
		}, "vhost_deleted=3", ""},
	} {
		w := newTarget(t)
		q := w.one(c.queue).Queue
		w.publish("q", "a", "b")
		c.act(w, q)
		w.is(c.name+": the cluster", formatDiscards(w.Discards()), c.cluster)
		w.is(c.name+": the queue", formatDiscards(w.DiscardsOf(q)), c.own)
		scanned := ""
		w.ScanDiscards(1, func(d QueueDiscards) { scanned += formatDiscards(d.Discards) })
		w.is(c.name+": the scan", scanned, c.own)
	}
}
