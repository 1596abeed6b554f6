package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

func streamNamed(name string, arguments ...any) PutQueue {
	return PutQueue{Vhost: 1, Name: name, Durable: true,
		Arguments: encodeTable(append([]any{"x-queue-type", "stream"}, arguments...)...)}
}

// newStreamHarness returns a harness with the stream "s".
func newStreamHarness(t *testing.T, arguments ...any) (*harness, uint64) {
	w := newTarget(t)
	r := w.one(streamNamed("s", arguments...))
	w.is("declaration", r.Message, "")
	return w, r.Queue
}

func (w *harness) streamInfo(number uint64) StreamInfo {
	info, ok := w.Stream(number)
	w.is("the stream exists", ok, true)
	return info
}

func TestStreamArgumentsAreValidated(t *testing.T) {
	w, _ := newStreamHarness(t, "x-max-age", "1h")
	for cause, c := range map[string]PutQueue{
		"invalid_max_age; use a number":     streamNamed("n", "x-max-age", "1d"),
		"{unacceptable_type,signedint}":     streamNamed("n", "x-max-age", int32(5)),
		"of queue type rabbit_stream_queue": streamNamed("n", "x-message-ttl", int32(5)),
		"{value_zero,0}":                    streamNamed("n", "x-initial-cluster-size", int32(0)),
		"Exceeded max value":                streamNamed("n", "x-stream-max-segment-size-bytes", int64(4e9)),
		"Invalid value for":                 streamNamed("n", "x-stream-filter-size-bytes", int32(15)),
		"server-named":                      streamNamed("amq.gen-1"),
		"non-durable":                       {Vhost: 1, Name: "n", Arguments: streamNamed("").Arguments},
		"inequivalent arg 'x-max-age'":      streamNamed("s", "x-max-age", "61m"),
		"inequivalent arg 'x-queue-type'":   {Vhost: 1, Name: "s", Durable: true},
		"inequivalent arg 'x-initial":       streamNamed("s", "x-max-age", "1h", "x-initial-cluster-size", int32(3)),
	} {
		w.wantRefusal(w.one(c), cause)
	}
	w.is("redeclaration", w.one(streamNamed("s", "x-max-age", "1h")).Message, "")
}

func TestStreamsNeedTheirFeatureLevel(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(LevelStreams - 1)...)
	w.wantRefusal(w.one(streamNamed("s")), "unsupported queue type 'stream'")
	w.wantRefusal(w.one(PutCursor{Name: "c"}), "feature level 7")
	w.is("an invalid max-age", w.one(catchAll(encodeTable("max-age", "soon"))).Code, OK)
	w.do(RaiseFeatureLevel{Level: LevelStreams})
	w.is("age under that policy", w.streamInfo(w.one(streamNamed("s")).Queue).MaxAge, int64(-1))
	w.is("warnings", []int{len(PolicyWarnings(encodeTable("max-age", "soon"))), len(PolicyWarnings(encodeTable("max-age", "1h")))},
		[]int{1, 0})
	w.wantRefusal(w.one(catchAll(encodeTable("max-age", "later"))), "not a valid max age")
}

func TestVhostCanDefaultToStreams(t *testing.T) {
	w := newTarget(t)
	w.do(PutVhostSettings{Vhost: 1, Settings: VhostSettings{DefaultQueueType: "stream"}})
	w.streamInfo(w.queue("durable"))
	w.is("redeclaration", w.queue("durable"), w.queueNumber("durable"))
	_, isStream := w.Stream(w.one(PutQueue{Vhost: 1, Name: "transient"}).Queue)
	w.is("a transient queue is a stream", isStream, false)
}

func TestOnlyRetentionRemovesMessagesFromAStream(t *testing.T) {
	w, s := newStreamHarness(t)
	other, all := w.queue("other"), []Run{{From: 1, To: 9}}
	w.do(catchAll(encodeTable("max-length", int32(1), "message-ttl", int32(1), "expires", int32(1))))
	const transientWithTTL = "\x11\x00\x01\x011" // delivery mode 1, expiration "1"
	w.do(Publish{Vhost: 1, RoutingKey: "s", Properties: []byte(transientWithTTL), Body: []byte("a")})
	w.publish("s", "b")
	w.now += 1000
	for _, c := range []Command{Purge{Queue: s}, DeleteMessages{Queue: s, Runs: all}, Move{Queue: s, Messages: []Moved{{Sequence: 1, To: other}}}} {
		w.wantRefusal(w.one(c), "is a stream")
	}
	w.do(Settle{Queue: s, Kind: Acknowledge, Runs: all}, Settle{Queue: s, Kind: Reject, Runs: all}, Settle{Queue: s, Kind: Return, Runs: all}, Claim{Queue: s, Runs: all, More: 5},
		Expire{Queue: s, Runs: all}, Trim{Queue: s, Limit: 9}, LeaderStarted{Cold: true}, DropTransient{Limit: 100})
	w.is("messages", w.bodies(s), "a b")
	info, _ := w.QueueByNumber(s)
	w.is("claims and effective policy", []int{int(info.Claimed), len(info.Definition)}, []int{0, 0})
}

// recordBytes is the stored size of a one-byte message that harness.publish sends to "s".
var recordBytes = 58 + len("s") + len(properties(nil, 2)) + 1

func TestSizeRetention(t *testing.T) {
	w, s := newStreamHarness(t, "x-max-length-bytes", int64(3*recordBytes))
	w.publish("s", "a", "b", "c")
	w.is("at the limit", w.bodies(s), "a b c")
	w.publish("s", "d")
	w.is("above the limit", w.bodies(s), "b c d")
	w.do(catchAll(encodeTable("max-length-bytes", int64(9*recordBytes))))
	w.publish("s", "e")
	w.is("under a policy with a higher limit", w.bodies(s), "b c d e")
	large := strings.Repeat("l", 1000)
	w.publish("s", large)
	w.is("the newest message stays", w.bodies(s), large)
	totals := w.Totals()
	w.is("totals", []uint64{totals.StreamTrimmed, totals.StreamMessages, totals.StreamMessageBytes, totals.DroppedMaxLength},
		[]uint64{5, 1, 1000, 0})
}

func TestFullStreamIsNotTheLongestBacklog(t *testing.T) {
	w, _ := newStreamHarness(t, "x-max-length-bytes", int64(2*recordBytes))
	q := w.queue("q")
	w.publish("s", "a", "b")
	w.do(PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "s"}, PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "q"})
	w.is("longest", w.one(Publish{Vhost: 1, Exchange: "amq.fanout", Body: []byte("c")}).Longest, Backlog{Queue: q, Bytes: 1, Stored: 61})
}

func TestLoweredSizeLimitIsEnforcedInStepsWithoutATrash(t *testing.T) {
	w, s := newStreamHarness(t)
	w.do(slices.Repeat([]Command{Publish{Vhost: 1, RoutingKey: "s"}}, 5000)...)
	w.do(PutTrashTime{Vhost: 1}, catchAll(encodeTable("max-length-bytes", int32(0))))
	w.is("the leader is told", w.observed.Overfull, true)
	w.reload()
	w.is("overfull", w.Overfull(), []uint64{s})
	w.is("one step", w.one(Trim{Queue: s, Limit: 1000}).Messages, uint64(1000))
	w.do(Trim{Queue: s, Limit: 4096})
	w.is("left", []int{int(w.streamInfo(s).First), len(w.Overfull())}, []int{5000, 0})
}

func TestAgeRetentionAppliesToExistingMessagesExactly(t *testing.T) {
	w, s := newStreamHarness(t, "x-max-age", "1h")
	for _, body := range []string{"a", "b", "c"} {
		w.publish("s", body)
		w.now++
	}
	w.do(PutPolicy{Vhost: 1, Name: "p", ApplyTo: "streams", Definition: encodeTable("max-age", "1m")})
	w.is("deadline", w.Deadlines(s).Expiry, int64(61_000))
	w.now = 61_001
	w.is("expired", w.ExpiredIn(s, w.now, 9), []uint64{1, 2})
	w.do(Expire{Queue: s, Runs: []Run{{From: 1, To: 3}}})
	w.is("left", w.bodies(s), "c")
	w.is("counters", []uint64{w.Totals().StreamTrimmed, w.Totals().Expired}, []uint64{2, 0})
}

func TestReadStreamNeverExceedsItsLimit(t *testing.T) {
	w, s := newStreamHarness(t)
	w.publish("s", "a", "b", "large", "c")
	for from, want := range map[uint64]string{1: "2 2 0", 3: "0 1 5", 4: "1 0 0", 5: "0 0 0"} {
		r, err := w.ReadStream(s, from, 10, 4, nil)
		w.is("error", err, nil)
		w.is(fmt.Sprint("messages, behind and oversized from ", from), fmt.Sprint(len(r.Messages), r.Behind, r.Oversized), want)
	}
}

func TestReadStreamAlsoLimitsProperties(t *testing.T) {
	w, s := newStreamHarness(t)
	heavy := Publish{Vhost: 1, RoutingKey: "s", Properties: properties(encodeTable("h", strings.Repeat("v", 100_000)), 2)}
	w.do(heavy, heavy, heavy, heavy)
	for bytes, want := range map[int]int{1: 1, 250_000: 2} {
		r, _ := w.ReadStream(s, 1, 10, bytes, nil)
		w.is(fmt.Sprint("messages in ", bytes, " bytes"), len(r.Messages), want)
	}
}

func TestRetentionMayExceedTheLongestTTL(t *testing.T) {
	w, s := newStreamHarness(t, "x-max-age", "20Y")
	w.is("age", w.streamInfo(s).MaxAge, int64(2*table.MaxExpiration))
}

func FuzzParseInterval(f *testing.F) {
	for text, want := range map[string]int64{"1s": 1000, "90m": 5_400_000, "007D": 604_800_000, "1M": 2_592_000_000,
		"99999999999999999999Y": 10 * table.MaxExpiration, "0s": 0, "1d": 0, "s": 0, "": 0, "-1s": 0, "1h30m": 0, "1 s": 0} {
		if ms, _ := ParseInterval(text); ms != want {
			f.Errorf("%q is %d ms, want %d", text, ms, want)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if ms, ok := ParseInterval(text); ok != (ms >= 1000) || ms > 10*table.MaxExpiration || ms%1000 != 0 {
			t.Errorf("%q is %d ms, valid: %t", text, ms, ok)
		}
	})
}
