package amqp_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The TestBadInput tests check that invalid input neither disturbs a healthy client nor leaks
// memory, goroutines or file descriptors. They measure the whole process, so they do not run in
// parallel with other tests.

// usage is the resource usage of the process.
type usage struct {
	goroutines, descriptors int
	heap                    uint64 // bytes
}

// storedFile matches log segments and message files, for each of which a node may keep one descriptor.
// The name of a removed file has another suffix.
var storedFile = regexp.MustCompile(`(/seg-[0-9a-f]+|\.messages|\.bodies)$`)

func currentUsage() usage {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	fds, _ := os.ReadDir("/proc/self/fd")
	seen := map[string]bool{}
	fds = slices.DeleteFunc(fds, func(fd os.DirEntry) bool {
		name, _ := os.Readlink("/proc/self/fd/" + fd.Name())
		first := !seen[name]
		seen[name] = true
		return first && storedFile.MatchString(name)
	})
	return usage{runtime.NumGoroutine(), len(fds), m.HeapAlloc}
}

// leakCheck holds a healthy client of the node under test and the resource usage before the test
// sent any bad input.
type leakCheck struct {
	t         *testing.T
	address   string
	healthy   *amqptest.Channel
	queue     string
	before    usage
	heapSlack uint64 // allowed heap growth in bytes, for the node's log cache
}

func startLeakCheck(t *testing.T) *leakCheck {
	t.Helper()
	v := &leakCheck{t: t, address: address(t), heapSlack: 4 << 20}
	v.healthy = amqptest.Dial(t, v.address).Channel(1)
	v.queue = v.healthy.Queue(name(t, "healthy"))
	v.healthy.Consume(v.queue, "healthy")
	v.roundTrip()
	v.before = currentUsage()
	return v
}

// roundTrip publishes and consumes one message with the healthy client and returns the latency.
func (v *leakCheck) roundTrip() time.Duration {
	v.t.Helper()
	began := time.Now()
	v.healthy.Put("", v.queue, "m")
	v.healthy.Ack(v.healthy.ExpectBodies("m")[0].Tag, false)
	return time.Since(began)
}

func (v *leakCheck) dial() *amqptest.Conn { return amqptest.Dial(v.t, v.address) }

// verify checks that the healthy client still works and that resource usage returns to its
// baseline.
func (v *leakCheck) verify() {
	v.t.Helper()
	v.roundTrip()
	newFiles := 2 // the node may open another Raft connection
	if *via == "follower" {
		newFiles *= 2 // the follower runs in this process too
	}
	var now usage
	for until := time.Now().Add(amqptest.Patience); time.Now().Before(until); runtime.Gosched() {
		now = currentUsage()
		if now.goroutines <= v.before.goroutines+2 && now.descriptors <= v.before.descriptors+newFiles && now.heap <= v.before.heap+v.heapSlack {
			return
		}
	}
	v.t.Errorf("resource usage grew from %+v to %+v", v.before, now)
	if now.goroutines > v.before.goroutines+2 {
		stacks := make([]byte, 1<<20)
		v.t.Logf("%s", stacks[:runtime.Stack(stacks, true)])
	}
}

// expectClose sends input on several new connections and checks that each closes with one of the
// codes. Code 0 means that the socket closes without connection.close.
func (v *leakCheck) expectClose(open func(*amqptest.Conn), input []byte, codes ...amqp091.Code) {
	v.t.Helper()
	for range 5 {
		c := amqptest.Connect(v.t, v.address)
		open(c)
		c.Raw(input)
		code := c.Verdict()
		ok := false
		for _, want := range codes {
			ok = ok || code == want
		}
		if !ok {
			v.t.Fatalf("got close code %d, want one of %v; input %.60q", code, codes, input)
		}
		c.Cut()
	}
}

// openChannelOne completes the handshake and opens channel 1.
func openChannelOne(c *amqptest.Conn) {
	c.Open(amqptest.Options{})
	c.Channel(1)
}

func TestBadInputStalledHandshake(t *testing.T) {
	v := startLeakCheck(t)
	slow := serveWithConfig(t, amqp.Config{HandshakeTimeout: time.Second})
	v.before = currentUsage()
	began := time.Now()
	for _, input := range []string{"", "AMQP\x00\x00\x09\x01\x01\x00\x00\x00\x00\x10\x00"} {
		c := amqptest.Connect(t, slow)
		for i := 0; !c.ClosedWithin(200 * time.Millisecond); i++ {
			if i < len(input) {
				c.Raw([]byte(input[i : i+1]))
			}
		}
		c.Cut()
	}
	if d := time.Since(began); d > amqptest.Patience {
		t.Fatalf("closing the stalled handshakes took %v", d)
	}
	v.verify()
}

func TestBadInputOtherProtocols(t *testing.T) {
	v := startLeakCheck(t)
	random := make([]byte, 2000)
	for i := range random {
		random[i] = byte(rand.IntN(256))
	}
	for _, input := range []string{"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + string(random[:500]), "\xff" + string(random),
		"AMQP\x00\x02\x00\x00"} {
		c := amqptest.Connect(t, v.address)
		c.Raw([]byte(input))
		c.ExpectBytes(amqp091.ProtocolHeader[:])
		c.Cut()
	}
	v.verify()
}

func TestBadInputOversizedFrames(t *testing.T) {
	v := startLeakCheck(t)
	for _, size := range []string{"\xff\xff\xff\xff", "\x7f\xff\xff\xff", "\x00\x02\x00\x01"} {
		for _, kind := range []string{"\x01\x00\x00", "\x03\x00\x01", "\x01\x00\x01"} {
			v.expectClose(openChannelOne, []byte(kind+size+"abc"), amqp091.FrameError)
		}
		v.expectClose(func(c *amqptest.Conn) { c.Start() }, []byte("\x01\x00\x00"+size+"abc"), amqp091.FrameError)
	}
	v.verify()
}

// The broker does not allocate memory for announced sizes before the data arrives.
func TestBadInputAnnouncedDataNeverArrives(t *testing.T) {
	v := startLeakCheck(t)
	var conns []*amqptest.Conn
	for i := range 100 {
		c := v.dial()
		c.Channel(1)
		b := append(publishFrame("q"), header(60, 0, 128<<20, noProperties)...)
		switch i % 3 {
		case 0:
			b = append(b, "\x03\x00\x01\x00\x02\x00\x00x"...) // start of a frame of frame_max bytes
		case 1:
			b = append(publishFrame("q"), "\x02\x00\x01\x00\x01\xff\xf0\x00\x3c"...)
		}
		c.Raw(b)
		conns = append(conns, c)
	}
	v.roundTrip()
	if now := currentUsage(); now.heap > v.before.heap+100*192<<10 {
		t.Errorf("100 connections used %d KiB each", (now.heap-v.before.heap)/100>>10)
	}
	for _, c := range conns {
		c.Cut()
	}
	v.verify()
}

func TestBadInputMalformedFrames(t *testing.T) {
	v := startLeakCheck(t)
	flow := (&amqp091.ChannelFlow{Active: true}).AppendFrame(nil, 1)
	flow[len(flow)-1] = 0xcd
	v.expectClose(openChannelOne, flow, amqp091.FrameError)
	v.expectClose(openChannelOne, amqptest.RawFrame(9, 1, nil), amqp091.FrameError)
	v.expectClose(openChannelOne, amqptest.RawFrame(8, 0, []byte("x")), amqp091.FrameError)
	v.expectClose(openChannelOne, amqptest.RawFrame(8, 1, nil), amqp091.UnexpectedFrame)
	v.verify()
}

func TestBadInputMalformedMethodArguments(t *testing.T) {
	v := startLeakCheck(t)
	declare := func(table string) []byte {
		return amqptest.RawFrame(1, 1, []byte("\x00\x32\x00\x0a\x00\x00\x01q\x00"+table))
	}
	for _, input := range [][]byte{
		amqptest.RawFrame(1, 1, []byte("\x00\x32\x00\x0a\x00\x00\xffq")),
		declare(""), declare("\x00\x00"), declare("\x00\x00\x00\x00x"), declare("\xff\xff\xff\xff"), declare("\x00\x00\x00\x01"),
		declare("\x00\x00\x00\x09\x01aF\x00\x00\x00\x09\x01b"), declare("\x00\x00\x00\x07\x01aS\xff\xff\xff\xff"), declare("\x00\x00\x00\x03\x01al"),
		declare("\x00\x00\x00\x07\x01aA\x00\x00\x00\x05"), declare("\x00\x00\x00\x02\x05a"), declare("\x00\x00\x00\x03\x01aQ"),
	} {
		v.expectClose(openChannelOne, input, amqp091.FrameError, amqp091.SyntaxError)
	}
	v.verify()
}

func TestBadInputDeepAndHugeTables(t *testing.T) {
	large := serveWithConfig(t, amqp.Config{FrameMax: 8 << 20})
	v := startLeakCheck(t)
	deep := []byte{}
	for range 10_000 {
		deep = append([]byte("\x00F"), append([]byte{0, byte(len(deep) >> 16), byte(len(deep) >> 8), byte(len(deep))}, deep...)...)
	}
	array := append(bytes.Repeat([]byte("A\x00\x00\xff\x00"), 10_000), 0)
	declare := func(table []byte) []byte {
		return (&amqp091.QueueDeclare{Queue: "q", Arguments: table}).AppendFrame(nil, 1)
	}
	began := time.Now()
	v.expectClose(openChannelOne, declare(deep), amqp091.SyntaxError)
	v.expectClose(openChannelOne, declare(append([]byte("\x01a"), array...)), amqp091.SyntaxError)
	v.address = large
	v.expectClose(openChannelOne, declare(bytes.Repeat([]byte("\x00V"), 1_000_000)), amqp091.SyntaxError)
	// The limit on table nesting also applies to message headers.
	properties := []byte{0x20, 0, byte(len(deep) >> 24), byte(len(deep) >> 16), byte(len(deep) >> 8), byte(len(deep))}
	v.expectClose(openChannelOne, message(append(properties, deep...)), amqp091.SyntaxError)
	if d := time.Since(began); d > amqptest.Patience {
		t.Errorf("rejecting the tables took %v", d)
	}
	v.verify()
}

func TestBadInputContentFramesOutOfOrder(t *testing.T) {
	v := startLeakCheck(t)
	join := func(parts ...[]byte) []byte { return bytes.Join(parts, nil) }
	one := header(60, 0, 1, noProperties)
	for _, input := range [][]byte{one, body("x"), join(publishFrame("q"), body("x")), join(publishFrame("q"), one, publishFrame("q")), join(publishFrame("q"), publishFrame("q")),
		join(publishFrame("q"), one, one), amqptest.RawFrame(3, 0, []byte("x")), amqptest.RawFrame(2, 0, one)} {
		v.expectClose(openChannelOne, input, amqp091.UnexpectedFrame)
	}
	v.expectClose(openChannelOne, join(publishFrame("q"), one, body("too long")), amqp091.UnexpectedFrame, amqp091.FrameError)
	v.verify()
}

func TestBadInputHugeBodySize(t *testing.T) {
	v := startLeakCheck(t)
	for _, size := range []uint64{1 << 63, 1<<64 - 1, 1 << 32, 512<<20 + 1} {
		v.expectClose(openChannelOne, append(publishFrame("q"), header(60, 0, size, noProperties)...), amqp091.FrameError)
	}
	v.verify()
}

func TestBadInputChannelNumbers(t *testing.T) {
	v := startLeakCheck(t)
	v.expectClose(openChannelOne, (&amqp091.QueueDeclare{}).AppendFrame(nil, 65535), amqp091.ChannelError)
	v.expectClose(openChannelOne, (&amqp091.ChannelClose{}).AppendFrame(nil, 2), amqp091.ChannelError)
	v.expectClose(openChannelOne, (&amqp091.ChannelOpen{}).AppendFrame(nil, 0), amqp091.ChannelError)
	var many []byte
	for i := range 2100 {
		many = (&amqp091.ChannelOpen{}).AppendFrame(many, uint16(i+2))
	}
	v.expectClose(openChannelOne, many, amqp091.NotAllowed)
	// Frames that follow channel.close are discarded until close-ok.
	c := v.dial()
	ch := c.Channel(65535)
	closing := (&amqp091.ChannelClose{ReplyCode: 200}).AppendFrame(nil, 65535)
	for range 100 {
		closing = (&amqp091.QueueDeclare{Queue: name(t, "q")}).AppendFrame(closing, 65535)
	}
	c.Raw(closing)
	ch.Expect(amqp091.ChannelCloseOkID)
	c.Cut()
	v.verify()
}

func TestBadInputUnusualNamesAreStoredSafely(t *testing.T) {
	dir := t.TempDir()
	var config server.Config
	config.Cluster.DataDir = filepath.Join(dir, "data")
	n := start(t, config)
	ch := amqptest.Dial(t, n.AMQPAddr()).Channel(1)
	names := []string{"a\x00b", "../../escape", "..", ".", "/", "/etc/passwd", "a/b", "%2F", "%2e%2e%2f", "😀", " ", "\t", "con", "a\\b", strings.Repeat("x", 255), "~", "*", "'; --", "\u202e"}
	for _, q := range names {
		if got := ch.Queue(q); got != q {
			t.Errorf("declared queue %q, got name %q", q, got)
		}
		ch.Exchange(q, "direct")
		ch.Bind(q, q, q, nil)
		ch.PutWith(q, q, q, amqp091.Properties{DeliveryMode: 2})
	}
	if got := ch.Queue("line\r\nbreak"); got != "linebreak" {
		t.Errorf("got name %q, want the line breaks removed", got)
	}
	noError(t, n.Node().Snapshot())
	for _, q := range names {
		if d := ch.MustGet(q); d.Text() != q || d.Exchange != q || d.Key != q {
			t.Errorf("queue %q: got message %q", q, d.Text())
		}
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 1 {
		t.Errorf("got directory entries %v, want only the data directory", entries)
	}
}

func TestBadInputInvalidLogins(t *testing.T) {
	v := startLeakCheck(t)
	var odd, guessing []*amqptest.Conn
	for _, response := range []string{"\x00guest\x00" + strings.Repeat("p", 100<<10), "\x00guest\x00pass\x00word", "\x00\x00\x00\x00", "\x00guest\x00" + strings.Repeat("p", 10<<10)} {
		c := amqptest.Connect(t, v.address)
		c.Start()
		c.SendStartOk(amqptest.Options{Response: response})
		odd = append(odd, c)
	}
	for i := range 50 {
		c := amqptest.Connect(t, v.address)
		c.Start()
		c.SendStartOk(amqptest.Options{Response: fmt.Sprintf("\x00guest\x00wrong%d", i)})
		guessing = append(guessing, c)
		if i%10 == 0 {
			v.roundTrip()
		}
	}
	began := time.Now()
	good := v.dial()
	if d := time.Since(began); d > amqptest.Patience {
		t.Errorf("a valid login took %v during 50 failed logins", d)
	}
	good.Close()
	for i, c := range odd {
		if code := c.Verdict(); code != 0 && code != amqp091.AccessRefused && code != amqp091.FrameError {
			t.Errorf("login %d: got unexpected close code %d", i, code)
		}
	}
	for _, c := range append(odd, guessing...) {
		c.Cut()
	}
	v.verify()
}
