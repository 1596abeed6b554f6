package simulation

import (
	"bytes"
	"reflect"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/backupfile"
)

// backupSite is one of the two clusters of TestRestoreKeepsStreams. A message's body is its offset.
type backupSite struct {
	*Cluster
	t *testing.T
}

func startBackupSite(t *testing.T) (site backupSite, stop func()) {
	c := NewCluster(0, logger())
	c.mustStartAll(t)
	c.awaitServing(t)
	if !await(time.Minute, func() bool { return c.atLevel(fsm.MaxFeatureLevel()) }) {
		t.Fatal("the feature level did not rise")
	}
	return backupSite{c, t}, func() {
		for i := range Nodes {
			c.Crash(i, 0)
		}
		c.Wait()
	}
}

func (s backupSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s backupSite) connect() *amqptest.Channel {
	socket, err := s.DialAMQP(s.t.Context(), "client", s.awaitServing(s.t))
	s.check(err)
	conn := amqptest.On(s.t, socket)
	conn.Open(amqptest.Options{})
	return conn.Channel(1)
}

// read starts a consumer on a new connection, and expects exactly the given offsets.
func (s backupSite) read(stream string, arguments amqp091.Map, offsets ...int) *amqptest.Channel {
	s.t.Helper()
	ch := s.connect()
	ch.Qos(100, false)
	ch.ConsumeWith(&amqp091.BasicConsume{Queue: stream, Arguments: amqptest.Table(s.t, arguments)})
	for _, want := range offsets {
		header, _ := ch.ExpectBodies(strconv.Itoa(want))[0].Headers().Lookup("x-stream-offset")
		if got, ok := header.Int(); !ok || got != int64(want) {
			s.t.Fatalf("stream %s: got offset %d, want %d", stream, got, want)
		}
	}
	ch.Nothing(100 * time.Millisecond)
	return ch
}

func (s backupSite) snapshot() {
	for i := range Nodes {
		s.check(s.Server(i).Node().Snapshot())
	}
}

// backedUpStream is what a restore must preserve of a stream, besides its messages.
type backedUpStream struct {
	fsm.StreamInfo
	cursors []fsm.CursorInfo
}

// describe returns a node's view of the streams.
func (s backupSite) describe(node int) map[string]backedUpStream {
	m, all := s.Server(node).Machine(), map[string]backedUpStream{}
	v, _ := m.Vhost("/")
	for _, name := range []string{"aged", "sized", "emptied"} {
		q, _ := m.Queue(v.Number, name)
		info, _ := m.Stream(q.Number)
		cursors := m.Cursors(q.Number)
		for i := range cursors {
			cursors[i].Number = 0 // a restore renumbers all objects
		}
		all[name] = backedUpStream{info, cursors}
	}
	return all
}

func TestRestoreKeepsStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, stop := startBackupSite(t)
		defer stop()
		first, cursor := amqp091.Map{"x-stream-offset": "first"}, amqp091.Map{"x-stream-cursor": "c"}
		ch := source.connect()
		for name, arguments := range map[string]amqp091.Map{"aged": {"x-max-age": "40s"}, "emptied": {"x-max-age": "1s"},
			"sized": {"x-max-length-bytes": 150}} { // two messages
			arguments["x-queue-type"] = "stream"
			ch.Declare(&amqp091.QueueDeclare{Queue: name, Durable: true, Arguments: amqptest.Table(t, arguments)})
			source.read(name, cursor).Close()
			ch.Fill(name, "0", "1", "2")
		}
		older := time.Now()
		source.snapshot() // these messages are in files, and the later ones in memory
		time.Sleep(10 * time.Second)
		ch.Fill("aged", "3", "4")
		worker := source.read("aged", cursor, 0, 1, 2, 3, 4)
		worker.Ack(2, true)
		worker.Ack(4, false)
		worker.Nothing(100 * time.Millisecond)

		var file bytes.Buffer
		leader := source.awaitServing(t)
		source.check(source.Server(leader).Broker().Backup(t.Context(), auth.Embedded(""), broker.Client{}, &file))
		want := source.describe(leader)

		target, stop := startBackupSite(t)
		defer stop()
		export, err := backupfile.NewReader(&file)
		target.check(err)
		_, err = target.Server(target.awaitServing(t)).Broker().Restore(t.Context(), auth.Embedded(""), broker.Client{}, export)
		target.check(err)
		for _, when := range []string{"after the restore", "after a snapshot and a power cut"} {
			for i := range Nodes {
				if !await(5*time.Second, func() bool { return reflect.DeepEqual(target.describe(i), want) }) {
					t.Fatalf("%s, node %d has the streams\n%+v, want\n%+v", when, i, target.describe(i), want)
				}
			}
			target.read("aged", first, 0, 1, 2, 3, 4).Close()
			target.read("aged", amqp091.Map{"x-stream-offset": older.Add(5 * time.Second)}, 3, 4).Close()
			target.read("aged", cursor, 2, 3, 4).Close()
			target.read("sized", first, 1, 2).Close()
			target.snapshot()
			target.cutPower(t)
		}

		ch = target.connect()
		ch.Fill("emptied", "3")
		target.read("emptied", first, 3).Close()
		ch.Fill("sized", "3")
		target.read("sized", first, 2, 3).Close()
		time.Sleep(time.Until(older.Add(45 * time.Second)))
		target.read("aged", cursor, 2, 3, 4).Ack(3, true)
		target.read("aged", first, 0, 1, 2, 3, 4) // the restore holds them beyond x-max-age
		if got := target.describe(target.Leader())["aged"].cursors; got[0].Lag != 0 {
			t.Errorf("got the cursors %+v, want no lag", got)
		}
	})
}
