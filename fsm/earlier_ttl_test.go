package fsm

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

func ttlPolicy(ms int64) PutPolicy {
	return PutPolicy{Vhost: 1, Name: "p", Pattern: "q", ApplyTo: "queues", Definition: encodeTable("message-ttl", ms)}
}

func TestPolicyDoesNotShortenTheTTLOfQueuedMessages(t *testing.T) {
	const hour = 3_600_000
	w := newTarget(t)
	w.do(PutQueue{Vhost: 1, Name: "q", Durable: true})
	w.publish("q", "no TTL")
	w.do(ttlPolicy(4 * hour))
	w.publish("q", "four hours")
	w.do(ttlPolicy(hour))
	w.publish("q", "one hour")
	expired := func(w *harness) (counts []int) {
		for _, hours := range []int64{2, 5, 1000} {
			counts = append(counts, w.CountExpired(w.now+hours*hour))
		}
		return counts
	}
	w.is("expired", expired(w), []int{1, 2, 2})
	w.reload()
	w.is("expired after a snapshot", expired(w), []int{1, 2, 2})
	restored := newTarget(t)
	restored.restoreFrom(w, FinishRestore{})
	restored.is("expired after a restore", expired(restored), []int{1, 2, 2})
	w.do(ttlPolicy(6 * hour))
	w.is("expired after a longer TTL", expired(w), []int{0, 0, 2})
	w.do(DeletePolicy{Vhost: 1, Name: "p"})
	w.is("expired without a TTL", expired(w), []int{0, 0, 0})
	w.do(ttlPolicy(hour))
	w.is("expired once the policy is back", expired(w), []int{1, 2, 2})

	old := newHarness(t)
	old.do(raiseTo(feature.EarlierTTL - 1)...)
	old.do(PutQueue{Vhost: 1, Name: "q", Durable: true})
	old.publish("q", "a")
	old.do(ttlPolicy(hour))
	old.is("expired below the level", expired(old), []int{1, 1, 1})
}

func TestEarlierTTLsAreBoundedAndNeverShorter(t *testing.T) {
	const count, step = 40, 100_000
	w := newTarget(t)
	q := w.one(PutQueue{Vhost: 1, Name: "q", Durable: true}).Queue
	for n := int64(count); n > 0; n-- {
		w.do(ttlPolicy(n * step))
		w.publish("q", "m")
	}
	w.reload()
	w.is("earlier TTLs", len(stateOf(w.Machine).queues[q].messages.EarlierTTLs()), 16)
	w.is("expired first", w.CountExpired(w.now+step), 1)
	w.is("expired before the oldest", w.CountExpired(w.now+(count-1)*step), count-1)
	w.is("expired in the end", w.CountExpired(w.now+count*step), count)
}

func TestChangingTTLsMatchModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		playAgainstModel(t, new(counters), func(d drawer) Command {
			if d.m.featureLevel < feature.EarlierTTL {
				return d.raise()
			}
			switch drawOf(d, "group", "policy", "publish", "publish", "any", "any") {
			case "policy":
				return &PutPolicy{Vhost: d.vhost(), Name: "p0", ApplyTo: "queues", Definition: drawOf(d, "definition", drawnPolicies...).definition}
			case "publish":
				return d.publish()
			}
			return d.command()
		})
	})
}
