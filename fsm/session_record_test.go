package fsm

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// The sessions of newSessionHarness.
var (
	recorded   = Session{Term: 1, Number: 1}
	unrecorded = Session{Term: 1, Number: 2}
)

// newSessionHarness returns a machine in which a recorded and an unrecorded session each have an
// exclusive queue and an upload. The queue "limited" holds "a", which is claimed, and "b".
func newSessionHarness(t *testing.T) (w *harness, limited uint64) {
	w = newHarness(t)
	w.do(raiseTo(LevelSessions)...)
	limited = w.one(PutQueue{Vhost: 1, Name: "limited", Durable: true, Arguments: encodeTable("x-max-length", int32(1))}).Queue
	w.do(Claim{Queue: limited, More: 1})
	w.publish("limited", "a", "b")
	w.do(PutQueue{Vhost: 1, Name: "recorded", Exclusive: true, Owner: recorded}, part(recorded, 1, 0, 6, "abc"),
		PutQueue{Vhost: 1, Name: "unrecorded", Exclusive: true, Owner: unrecorded}, part(unrecorded, 1, 0, 6, "abc"),
		OpenSession{Session: recorded, Holder: "n2"})
	return w, limited
}

func (w *harness) queueNames() (names []string) {
	v, _ := w.Vhost("/")
	for _, q := range w.Queues(v.Number) {
		names = append(names, q.Name)
	}
	return names
}

func TestLeaderResumedKeepsWhatRecordedSessionsHold(t *testing.T) {
	w, limited := newSessionHarness(t)
	w.is("owners", w.Owners(1, 10), []Session{unrecorded})
	w.do(Claim{Queue: limited, More: 3, From: 3})
	w.term++
	w.do(LeaderResumed{Leader: "n3"})
	w.reload()
	w.is("queues left to drop", w.one(DropExclusive{Limit: 10}).Messages, uint64(0))
	w.is("queues", w.queueNames(), []string{"limited", "recorded"})
	w.is("uploaded bytes", []uint64{w.UploadBytes(recorded), w.UploadBytes(unrecorded)}, []uint64{3, 0})
	w.is("messages", w.bodies(limited), "a b")
	w.is("claimed queues", w.ClaimedQueues(), []uint64{limited})
	w.is("pending claims", w.Occupancy(limited).Awaited, uint64(0))

	w.do(Settle{Queue: limited, Kind: Unclaim, Runs: w.ClaimedRuns(limited)})
	w.is("messages after the claim ended", w.bodies(limited), "b")
	w.do(ClientGone{Session: recorded})
	w.is("queues at the end", w.queueNames(), []string{"limited"})
	w.is("records and uploads at the end", len(w.SessionRecords())+stateOf(w.Machine).uploads.Len(), 0)
}

func TestLeaderStartedEndsRecordedSessions(t *testing.T) {
	w, limited := newSessionHarness(t)
	w.term++
	w.do(LeaderStarted{Leader: "n3"})
	w.is("records, uploads and claims", len(w.SessionRecords())+stateOf(w.Machine).uploads.Len()+len(w.ClaimedQueues()), 0)
	w.is("messages", w.bodies(limited), "b")
	w.is("queues left to drop", w.one(DropExclusive{Limit: 1}).Messages, uint64(1))
	w.is("the oldest is dropped first", w.queueNames(), []string{"limited", "unrecorded"})
}

func TestMarkLateAffectsExistingRecordsOfOneHolder(t *testing.T) {
	w, _ := newSessionHarness(t)
	other, newer := Session{Term: 1, Number: 9}, Session{Term: 2, Number: 1}
	w.do(OpenSession{Session: other, Holder: "n1"})
	before := stateOf(w.Machine).hash()
	w.do(MarkLate{Holder: "n2", Late: true})
	w.is("the hash covers the flag", stateOf(w.Machine).hash() != before, true)
	w.do(OpenSession{Session: recorded, Holder: "n2"}, OpenSession{Session: newer, Holder: "n2"})
	w.reload()
	w.is("records", w.SessionRecords(), []SessionRecord{{recorded, "n2", true}, {other, "n1", false}, {newer, "n2", false}})
	w.do(MarkLate{Holder: "n2", Late: false}, ClientGone{Session: newer})
	w.is("hash after the flag is cleared", stateOf(w.Machine).hash(), before)
}

func TestRestoreEndsTheSessionsOfBothClusters(t *testing.T) {
	source, _ := newSessionHarness(t)
	w := newTarget(t)
	w.do(OpenSession{Session: recorded, Holder: "n1"}, OpenSession{Session: Session{Term: 1, Number: 7}, Holder: "n1"})
	for _, c := range restoreCommands(t, exportOf(t, source.Machine)) {
		w.is("restore", w.do(c, Steps{List: []Step{{Session: recorded, First: 1, Command: 0, Count: 1}}})[0].Message, "")
		w.is("steps", w.observed.Steps, []Step{{Session: recorded, First: 1, Command: 0, Count: 1}})
	}
	w.is("records, uploads and claims", len(w.SessionRecords())+stateOf(w.Machine).uploads.Len()+len(w.ClaimedQueues()), 0)
	w.is("queues", w.queueNames(), []string{"limited"})
}

func TestLeaderResumedAbortsARestore(t *testing.T) {
	w := newTarget(t)
	w.do(BeginRestore{}, OpenSession{Session: recorded, Holder: "n1"}, LeaderResumed{Leader: "n2"})
	w.wantRefusal(w.one(FinishRestore{}), "aborted")
	w.is("records", w.SessionRecords(), []SessionRecord{{recorded, "n1", false}})
}

func TestStepsReportOnlyEarlierCommands(t *testing.T) {
	w, _ := newSessionHarness(t)
	valid := []Step{{Session: recorded, First: 7, Command: 0, Count: 2}, {Session: unrecorded, First: 1, Command: 1, Count: 1}}
	invalid := []Step{{Session: recorded, First: 1, Command: 0, Count: 3}, {Session: recorded, First: 1, Command: 2, Count: 1}, {Session: recorded, First: 1, Command: 0, Count: 0}, {Session: recorded, First: 1, Command: math.MaxUint32, Count: 2}}
	before := stateOf(w.Machine).hash()
	w.do(UseQueue{}, UseQueue{}, Steps{List: slices.Concat(invalid, valid, invalid)})
	w.is("steps", w.observed.Steps, valid)
	w.is("hash", stateOf(w.Machine).hash(), before)
	w.do(UseQueue{})
	w.is("steps of the next entry", len(w.observed.Steps), 0)
}

func TestReturnChangesTheHighestDeliveryCount(t *testing.T) {
	const highest = msgstore.MaxDeliveryCount
	w := newHarness(t)
	w.do(raiseTo(LevelSessions - 1)...)
	q := w.queue("q")
	w.publish("q", "a")
	requeue := &Settle{Queue: q, Kind: Return, Runs: []Run{{From: 1, To: 1}}}
	w.do(slices.Repeat([]Command{requeue}, highest+1)...)
	w.is("below the level", w.DeliveryCounts(q, []uint64{1}), []int64{highest})
	w.do(RaiseFeatureLevel{Level: LevelSessions}, &Transaction{Operations: []Command{requeue}})
	w.reload()
	w.is("at the level", w.DeliveryCounts(q, []uint64{1}), []int64{196_608})
	w.is("in a missing queue", w.DeliveryCounts(q+1, []uint64{1}), []int64{-1})
}

// The golden file is a snapshot stream with session records. Loading it verifies its state hash.
func TestSessionRecordsGolden(t *testing.T) {
	const name = "testdata/session-records.golden"
	if _, err := os.Stat(name); *update && err != nil {
		w, _ := newSessionHarness(t)
		w.do(MarkLate{Holder: "n2", Late: true}, OpenSession{Session: Session{Term: 2, Number: 1}, Holder: "n3"})
		w.is("write", os.WriteFile(name, exportOf(t, w.Machine), 0o644), nil)
	}
	stream, err := os.ReadFile(name)
	w := newHarness(t)
	if err == nil {
		err = w.Replace(bytes.NewReader(stream))
	}
	w.is("error", err, nil)
	w.is("records", w.SessionRecords(), []SessionRecord{{recorded, "n2", true}, {Session{Term: 2, Number: 1}, "n3", false}})
	w.is("owners", w.Owners(1, 10), []Session{unrecorded})
}

// BenchmarkClientGone ends recorded sessions that have one bound exclusive queue each. The time per
// session must not grow with their number.
func BenchmarkClientGone(b *testing.B) {
	for _, sessions := range []uint64{10_000, 100_000} {
		b.Run(fmt.Sprint(sessions), func(b *testing.B) {
			open, gone := raiseTo(LevelSessions), []Command{}
			for n := range sessions {
				id, name := Session{Term: 1, Number: n}, fmt.Sprint(n)
				open = append(open, OpenSession{Session: id, Holder: "n1"}, PutQueue{Vhost: 1, Name: name, Exclusive: true, Owner: id},
					PutBinding{Vhost: 1, Source: "amq.fanout", Destination: name, Session: id})
				gone = append(gone, ClientGone{Session: id})
			}
			for b.Loop() {
				b.StopTimer()
				m := New(Options{})
				applyNextEntry(b, 1, 0, open, m)
				b.StartTimer()
				applyNextEntry(b, 1, 0, gone, m)
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N)/float64(sessions), "ns/session")
		})
	}
}

// BenchmarkDeliveryCounts looks up all messages of a queue of 1,000,000.
func BenchmarkDeliveryCounts(b *testing.B) {
	const count = 1_000_000
	m := New(Options{})
	q := mustApply(b, m, 1, PutQueue{Vhost: 1, Name: "q", Durable: true})[0].Queue
	applyNextEntry(b, 1, 0, slices.Repeat([]Command{&Publish{Vhost: 1, RoutingKey: "q"}}, count), m)
	for name, stride := range map[string]uint64{"ascending": 1, "scattered": 618_033} {
		sequences := make([]uint64, count)
		for i := range sequences {
			sequences[i] = 1 + uint64(i)*stride%count
		}
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if slices.Contains(m.DeliveryCounts(q, sequences), -1) {
					b.Fatal("a message is missing")
				}
			}
		})
	}
}

func TestClientRecordsLastAsLongAsTheirSessions(t *testing.T) {
	w := newTarget(t)
	first := Source{Queue: 9, Key: []byte("k"), Fence: 3, Order: 4, Exclusive: true, Kept: []KeptDelivery{{Sequence: 5, Requeues: 1}}}
	second, holder := Source{Queue: 7, Key: []byte("l")}, Session{Term: 1, Number: 3}
	w.do(RecordClient{Session: recorded, Verifier: []byte("v"), Put: []Source{{Queue: 8}, {Queue: 9}}},
		PutQueue{Vhost: 1, Name: "private", Exclusive: true, Owner: recorded}, part(recorded, 1, 0, 6, "abc"),
		RecordClient{Session: recorded, Verifier: []byte("ignored"), Put: []Source{first, second}, Delete: []uint64{8}},
		RecordClient{Session: unrecorded, Put: []Source{first}},
		OpenSession{Session: holder, Holder: "n1"}, RecordClient{Session: holder, Verifier: []byte("v")},
		LeaderResumed{Leader: "n2"})
	w.reload()
	w.is("records", w.ClientRecords(), []RecordClient{{Session: recorded, Verifier: []byte("v"), Put: []Source{second, first}}})
	w.is("owners without a record", len(w.Owners(1, 10)), 0)
	w.is("bytes of uploads", stateOf(w.Machine).uploads.Sum(), uint64(0))

	for name, end := range map[string]Command{"ClientGone": ClientGone{Session: recorded}, "LeaderStarted": LeaderStarted{}} {
		w.do(RecordClient{Session: recorded, Verifier: []byte("v"), Put: []Source{first}}, end)
		w.is("records after "+name, len(w.ClientRecords()), 0)
		w.is("hash after "+name, stateOf(w.Machine).clients.Sum(), uint64(0))
	}

	w.do(RecordClient{Session: recorded, Verifier: []byte("v"), Put: []Source{first}})
	target := newTarget(t)
	target.restoreFrom(w, FinishRestore{})
	w.is("records after a restore", len(target.ClientRecords()), 0)
}

// The golden file is a snapshot stream with the record of a client that has resumed its session.
func TestClientRecordsGolden(t *testing.T) {
	const name = "testdata/client-records.golden"
	record := RecordClient{Session: recorded, Verifier: []byte("v"), Put: []Source{
		{Queue: 9, Key: []byte("k"), Fence: 3, Order: 4, Exclusive: true, Kept: []KeptDelivery{{Sequence: 5, Requeues: 1}}}}}
	if _, err := os.Stat(name); *update && err != nil {
		w := newHarness(t)
		w.do(append(raiseTo(LevelClients), record)...)
		w.is("write", os.WriteFile(name, exportOf(t, w.Machine), 0o644), nil)
	}
	stream, err := os.ReadFile(name)
	w := newHarness(t)
	if err == nil {
		err = w.Replace(bytes.NewReader(stream))
	}
	w.is("error", err, nil)
	w.is("records", w.ClientRecords(), []RecordClient{record})
}
