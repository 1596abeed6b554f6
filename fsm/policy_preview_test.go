package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

func (w *harness) preview(c Command) string {
	w.Helper()
	_, before := w.Hash()
	effects, r := w.PreviewPolicy(1, c)
	_, after := w.Hash()
	w.is("the refusal", r.Message, "")
	w.is("the hash after a preview", after, before)
	return strings.Join(effects.Warnings, "\n")
}

func TestPreviewNamesIgnoredKeys(t *testing.T) {
	for _, c := range []struct {
		arguments, keys []byte
		want            string
	}{
		{encodeTable("x-group-key", "g"), encodeTable("fair-key", "k", "max-unacked-per-key", int32(1)),
			`fair-key, max-unacked-per-key have no effect on queue "q": the queue has message groups`},
		{encodeTable("x-queue-type", "stream"), encodeTable("max-age", "1h", "max-unacked", int32(1)),
			`max-unacked has no effect on queue "q": the queue is a stream`},
		{nil, encodeTable("max-age", "1h"), `max-age has no effect on queue "q": the queue is not a stream`},
		{encodeTable("x-dead-letter-exchange", "a"), encodeTable("dead-letter-exchange", "b"),
			`dead-letter-exchange has no effect on queue "q": an argument of its declaration takes precedence`},
		{encodeTable("x-max-length", int32(9)), encodeTable("max-length", int32(5), "delivery-limit", int32(-1)), ""},
		{nil, encodeTable("dead-letter-strategy", "at-least-once"), `dead-letter-strategy has no effect on queue "q": ` +
			"at-least-once needs a dead-letter exchange and overflow=reject-publish"},
		{nil, encodeTable("alternate-exchange", "x", "ha-mode", "all", "delayed-retry-min", int32(1)), ""},
	} {
		w := newHarnessAt(t, feature.CombinedPolicies)
		w.is("the declaration", w.one(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: c.arguments}).Message, "")
		w.is("the warnings", w.preview(PutPolicy{Name: "p", ApplyTo: "all", Definition: c.keys}), c.want)
	}
}

func TestPreviewNamesTheExchangesThatLoseKeys(t *testing.T) {
	w := newHarnessAt(t, feature.CombinedPolicies)
	w.do(PutPolicy{Vhost: 1, Name: "b", Pattern: "topic", ApplyTo: "all", Definition: encodeTable("alternate-exchange", "x")})
	w.is("winning", w.preview(PutPolicy{Name: "a", ApplyTo: "all", Definition: maxLengthOne}),
		`policy "b" no longer gives alternate-exchange=x to exchange "amq.topic"`)
	w.is("losing with keys for queues", w.preview(PutPolicy{Name: "c", ApplyTo: "all", Definition: maxLengthOne}), "")
}

func TestPreviewSaysHowToCombineAnOlderPolicy(t *testing.T) {
	w := newHarnessAt(t, feature.CombinedPolicies-1)
	w.queue("q")
	w.do(policyNamed("work", 1, "max-unacked", int32(20)))
	retries := policyNamed("retries", 0, "dead-letter-exchange", "x")
	const displaced = `policy "work" applies instead of "retries" to queue "q"`
	w.is("below the level", w.preview(retries), displaced)
	w.do(RaiseFeatureLevel{Level: feature.CombinedPolicies})
	w.is("at the level", w.preview(retries), displaced+"\n"+
		`policy "work" predates combined policies; if you delete it and set it again, both it and "retries" apply to queue "q"`)
}

func TestPreviewIsShortAndBounded(t *testing.T) {
	w := newHarnessAt(t, feature.CombinedPolicies)
	for n := range 200 {
		w.one(PutQueue{Vhost: 1, Name: longName(n), Arguments: encodeTable("x-message-ttl", int32(1000+n))})
	}
	put := policyNamed("p", 0, "max-unacked", int32(1))
	lines := strings.Split(w.preview(put), "\n")
	w.is("the sentences", len(lines), 7)
	w.is("the last one", lines[6], "further effects are not shown (194); see warren explain QUEUE")
	put.Pattern = costlyPattern(1)
	if got := w.preview(put); !strings.Contains(got, "was not checked") {
		t.Errorf("with a costly pattern: got %s", got)
	}
	for n := range 20 {
		w.do(policyNamed(fmt.Sprint("p", n), 0, "max-length", int32(9)))
	}
	displaced, _ := w.UnusedPolicies(w.queueNumber(longName(1)))
	w.is("the displaced policies", len(displaced), 10)
}
