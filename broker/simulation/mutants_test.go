package simulation

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// mutant is a deliberate bug. It replaces the text original in file with mutated.
type mutant struct{ name, file, original, mutated string }

// sessionMutants break client sessions, mostly their resumption. TestFailovers must detect them.
var sessionMutants = []mutant{
	{"publish is resent despite a receipt", "broker/internal/frontend/holder/resume.go",
		"s.completePublish(number, r.Outcome)", ""},
	{"request is repeated despite a receipt", "broker/internal/frontend/holder/resume.go",
		"s.answer(c.useReceipt(r))", ""},
	{"direct reply is delivered again", "broker/internal/frontend/holder/replies.go",
		"case d.Op <= last.op:", "case false:"},
	{"delivery is not adopted", "broker/resume_adopt.go",
		"q.holdings = append(q.holdings, holding)", ""},
	{"message groups are not adopted", "broker/internal/leader/dispatch/adopt.go",
		"d.groups.adopted = append(d.groups.adopted, held...)", ""},
	{"late node keeps its deliveries", "broker/resume.go",
		"late && holdsAnything(state)", "false"},
	{"new leader does not wait for other nodes", "broker/resume.go",
		"= 2 * time.Second", "= 2 * time.Millisecond"},
	{"holder does not track a stream's position", "broker/internal/frontend/holder/consumer.go",
		"c.Stream.Next = max(c.Stream.Next, sequence+1)", ""},
	{"cursor passes a pending message", "broker/internal/leader/dispatch/stream_settle.go",
		"r.pending.firstExcept(settled); ok {", "r.pending.firstExcept(settled); ok && false {"},
	{"transaction does not move the cursor", "broker/transaction.go",
		"	t.advanceCursors()\n", ""},
	{"new leader does not wait for native clients", "broker/internal/leader/clientsession/absent.go",
		"DeliveryWait = 1900 * time.Millisecond", "DeliveryWait = time.Millisecond"},
	{"buffered message uses an attempt", "client/close.go",
		"Listed: true, Seen: seen", "Listed: false, Seen: seen"},
}

// mqttMutants must be detected by TestFailovers with -mqtt.
var mqttMutants = []mutant{
	{"MQTT packet ID is not recorded", "fsm/mqtt_publish.go",
		"m.Inbound = m.Inbound.With([]uint64{id}, nil)", ""},
	{"MQTT PUBREL is not repeated", "broker/mqtt/outbound.go",
		"range state.Received {", "range state.Received[:0] {"},
	{"MQTT delivery is settled before its PUBACK", "broker/mqtt/outbound.go",
		"return p.QoS == 0\n", "if p.QoS == 1 {\ndelete(o.exchanges, p.ID)\n}\nreturn p.QoS < 2\n"},
	{"MQTT takeover drops the will", "fsm/mqtt_session.go",
		"s.endMQTTSession(c.Vhost, c.Client, m.Resumed, removal.SessionEnded)",
		"\"\"\nif !m.Resumed {\ns.endMQTTSession(c.Vhost, c.Client, false, removal.SessionEnded)\n}"},
	{"MQTT DISCONNECT keeps the will", "fsm/mqtt_session.go",
		"if !c.KeepWill {", "if false {"},
}

// frozenMutants must be detected by TestFrozenNodes.
var frozenMutants = []mutant{
	{"stream reader needs no proof", "broker/internal/frontend/replica/client.go",
		"return p.number > since &&", "return true || p.number > since &&"},
	{"late member of a group stays active", "broker/resume.go",
		" || c.Stream != nil && c.Stream.Member.Active", ""},
}

// readMutants must be detected by TestRedeclarationsAreLinearizable.
var readMutants = []mutant{
	{"redeclaration skips the read barrier", "broker/topology.go",
		"if err := l.verify(ctx);", "if err := error(nil);"},
}

// mutants must be detected by TestDirected or TestSeeds.
var mutants = []mutant{
	{"log is not fsynced", "cluster/logstore/store.go",
		"	s.mu.RUnlock()\n	if err := s.opt.Watch(tail.file.Sync);", "	s.mu.RUnlock()\n	if err := error(nil);"},
	{"leader confirms before its own fsync", "cluster/machine.go",
		"!m.waitSynced(l.Index)", "false"},
	{"restore drops producers", "fsm/producers.go",
		"range i.Producers {", "range i.Producers[:0] {"},
	{"restore reuses an object number", "fsm/image_load.go",
		"lastNumber: i.LastNumber,", "lastNumber: i.LastNumber - 1,"},
	{"deleted permission is kept", "fsm/internal/tables/access/commands.go",
		"	t.removePermission(p)\n", ""},
	{"changed password is not stored", "fsm/internal/tables/access/commands.go",
		" || info.Hash != before.Hash", ""},
	{"message id depends on map order", "fsm/publish.go",
		"	position := s.entry.position\n", "	position := s.entry.position\n	for n := range s.queues {\n		position += n\n		break\n	}\n"},
	{"new leader does not mark redeliveries", "fsm/lifecycle.go",
		"q.marks.EndTerm(&q.messages)", "nil"},
	{"unacknowledged deliveries lose their marks", "broker/internal/leader/dispatch/marks.go",
		"if !d.unacked.has(r.From) {", "if true {"},
	{"delay is too short", "fsm/delay.go",
		"ms: r.delay}", "ms: r.delay / 2}"},
	{"replaced message stays", "fsm/schedule.go",
		"s.discardCopies(replaced, removal.Replaced)", "_ = replaced"},
	{"replacement removes the new message", "fsm/schedule.go",
		"s.discardCopies(replaced, removal.Replaced)", "if len(replaced) > 0 {\nreplaced[0].Sequence = q.messages.Last()\n}\ns.discardCopies(replaced, removal.Replaced)"},
	{"cancelled message stays", "fsm/delay_id.go",
		"s.discardCopies(copies, removal.Cancelled)", "s.delayIDs.Remove(copies[0])"},
	{"new policy misses queued jobs", "broker/internal/leader/dispatch/rules.go",
		"d.early.possible = schedules", "d.early.possible = d.early.possible && schedules"},
	{"max-unacked is off by one", "broker/internal/leader/dispatch/rules.go",
		"max(l.MaxUnacked-d.unacked.n, 0)", "max(l.MaxUnacked+1-d.unacked.n, 0)"},
	{"delivery rate is doubled", "broker/internal/leader/dispatch/rules.go",
		"Take(time.Duration(l.Interval), ", "Take(time.Duration(l.Interval/2), "},
	{"pause does not reach the dispatcher", "broker/internal/leader/dispatch/rules.go",
		"	d.paused.Store(rules.Paused)\n", "	d.paused.Store(false)\n"},
	{"max-unacked-per-key is off by one", "broker/internal/leader/keyindex/rotation.go",
		"int(k.unacked) >= r.limits.MaxUnacked", "int(k.unacked) > r.limits.MaxUnacked"},
	{"delivery rate per key is doubled", "broker/internal/leader/keyindex/rotation.go",
		"k.spacing.Take(r.limits.Interval, ", "k.spacing.Take(r.limits.Interval/2, "},
	{"key keeps its turn", "broker/internal/leader/keyindex/rotation.go",
		"	k.moveTo(nil)\n	r.place(k, now)\n", "	r.place(k, now)\n"},
	{"length limit is off by one", "fsm/internal/rules/arguments/rules.go",
		"count > uint64(l.Length) ||", "count > uint64(l.Length)+1 ||"},
	{"emptied queue reuses a sequence", "fsm/internal/msgstore/queue.go",
		"	q.last++\n", "	if q.count > 0 || q.last == 0 {\n		q.last++\n	}\n"},
	{"second requeue drops the message", "fsm/settle.go",
		"limit >= 0 && ", "(limit >= 0 || counts.Failures > 1) && "},
	{"single removal is not counted", "fsm/removal.go",
		"	if removed {\n", "	if removed && why != removal.MaxLength {\n"},
	{"expiry also removes the last message", "fsm/removal.go",
		"	return s.countRemoved(q, q.messages.Expire(", "	defer q.messages.Remove(q.messages.Last())\n	return s.countRemoved(q, q.messages.Expire("},
	{"restored message stays in the trash", "fsm/trash_restore.go",
		"	s.takeFromTrash(e, part, m.Sequence, true)\n", ""},
	{"scheduled messages bypass the trash", "fsm/trash.go",
		"	if q.target != nil {\n", "	if false {\n"},
	{"dead letter without an exchange bypasses the trash", "fsm/removal.go",
		"	if !s.trashOne(q, sequence, why) {", "	if q.vhost.exchanges[q.rules.DeadExchange] == nil || !s.trashOne(q, sequence, why) {"},
	{"dead letter for a full queue bypasses the trash", "fsm/removal.go",
		"	if !s.trashOne(q, sequence, why) {", "	if q.vhost.queues[q.rules.DeadKey] != nil && q.rules.DeadExchange == \"\" || !s.trashOne(q, sequence, why) {"},
	{"shovel's drop bypasses the trash", "fsm/trash.go",
		"	case q.exclusive || q.forQoS0:", "	case q.exclusive || q.forQoS0 || why == removal.ShovelUnroutable:"},
	{"restart of all nodes bypasses the trash", "fsm/trash.go",
		"	case q.exclusive || q.forQoS0:", "	case q.exclusive || q.forQoS0 || why == removal.Transient:"},
	{"lowered limit evicts for good", "fsm/length_limits.go",
		"int(c.Limit), removal.OverLimit)", "int(c.Limit), removal.MaxLength)"},
	{"snapshot directory is not fsynced", "cluster/snapshotstore/sink.go",
		"if err := files.SyncDir(s.dir); err != nil {", "if err := error(nil); err != nil {"},
	{"linked segment is recycled", "fsm/store/segment/segment.go",
		"	f.linked = true\n", ""},
	{"snapshot ends before its links are durable", "cluster/snapshotstore/sink.go",
		"if len(k.linked) > 0 {", "if false {"},
}

// TestMutantsMatchSource fails when a source change has made a mutant inapplicable.
func TestMutantsMatchSource(t *testing.T) {
	for _, m := range slices.Concat(mutants, sessionMutants, mqttMutants, frozenMutants, readMutants) {
		source, err := os.ReadFile(filepath.Join("../..", m.file))
		if err != nil {
			t.Fatal(err)
		}
		if strings.Count(string(source), m.original) != 1 {
			t.Errorf("%s does not contain %q exactly once: update the mutant", m.file, m.original)
		}
	}
}

// TestMutants builds the simulation with each mutant and requires a directed run or a seed to
// detect it.
func TestMutants(t *testing.T) {
	if !*mutate {
		t.Skip("only with -mutate")
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range slices.Concat(mutants, sessionMutants, mqttMutants, frozenMutants, readMutants) {
		t.Run(m.name, func(t *testing.T) {
			original := filepath.Join(root, m.file)
			source, err := os.ReadFile(original)
			if err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			mutated, overlay, binary := filepath.Join(dir, "mutated.go"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "simulation.test")
			replace, err := json.Marshal(map[string]any{"Replace": map[string]string{original: mutated}})
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(mutated, []byte(strings.Replace(string(source), m.original, m.mutated, 1)), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(overlay, replace, 0o600); err != nil {
				t.Fatal(err)
			}
			if out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-overlay", overlay, "-o", binary, ".").CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			finds := func(arguments ...string) bool {
				out, _ := exec.CommandContext(t.Context(), binary, arguments...).CombinedOutput()
				_, what, found := strings.Cut(string(out), "violations:\n")
				if line, _, _ := strings.Cut(what, "\n"); found {
					t.Logf("found by %v: %s", arguments, strings.TrimSpace(line))
				}
				return found
			}
			test, mqtt := "^TestSeeds$", slices.Contains(mqttMutants, m)
			if mqtt || slices.Contains(sessionMutants, m) {
				test = "^TestFailovers$"
			} else if slices.Contains(frozenMutants, m) {
				test = "^TestFrozenNodes$"
			} else if slices.Contains(readMutants, m) {
				test = "^TestRedeclarationsAreLinearizable$"
			} else if finds("-test.run", "^TestDirected$") {
				return
			}
			const step = 4
			for seed := *first; seed < *first+within; seed += step {
				if finds("-test.run", test, "-seeds", fmt.Sprint(step), "-seed", fmt.Sprint(seed), fmt.Sprint("-mqtt=", mqtt)) {
					return
				}
			}
			t.Errorf("not found in %d seeds", within)
		})
	}
}
