package client

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/warrenmq/warren/protocol/native"
)

// fake is a minimal broker cluster whose nodes share one state. Tests use it to inject failures.
type fake struct {
	t         *testing.T
	listeners []net.Listener
	wg        sync.WaitGroup

	mu     sync.Mutex // guards the fields below
	leader int        // -1 if there is no leader
	conns  map[net.Conn]int
	seen   map[string]uint32 // number of queues each publish was routed to, by producer and sequence
	queues map[string][]native.Delivery
	order  []uint64 // publish sequences in the order they were applied
	// loseAfter closes the connection after this many publishes are applied, dropping the unsent
	// responses. Zero disables it.
	loseAfter int
	// refuse is the number of publishes to reject with refuseCode.
	refuse      int
	refuseCode  uint16
	txs         int
	dropRequest native.Type // close the connection on the next request of this type
	// deny maps queue names to the code with which declare and consume are rejected.
	deny map[string]uint16
	// prefetch records, by consumer tag, the channel's prefetch when the consumer last started.
	prefetch map[string]uint32
	// consumeWaits delays the response to a consume until the connection acknowledges a delivery.
	consumeWaits bool
	// noVhost makes the leader reject every connection as if the vhost did not exist.
	noVhost bool
	// noChannels rejects all but the control channel, as if the user's channel limit were reached.
	noChannels bool
	// blocked makes the fake tell new connections that publishing is blocked.
	blocked bool
	// afterLoss runs with mu held when loseAfter triggers.
	afterLoss func()
	// reject runs with mu held for every frame. Unless it returns OK, the fake responds with that
	// code and disconnects.
	reject func(t native.Type, payload []byte) native.Code
	tls    map[int]*tls.Config // by node; nil for plain text
}

// noResponse makes fake.reject disconnect without responding.
const noResponse native.Code = 1

func (f *fake) rejectWith(reject func(native.Type, []byte) native.Code) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reject = reject
}

func (f *fake) serveTLS(node int, config *tls.Config) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tls == nil {
		f.tls = map[int]*tls.Config{}
	}
	f.tls[node] = config
}

func startFake(t *testing.T, n int) *fake {
	f := &fake{t: t, conns: map[net.Conn]int{}, seen: map[string]uint32{}, queues: map[string][]native.Delivery{},
		deny: map[string]uint16{}, prefetch: map[string]uint32{}}
	for i := range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		f.listeners = append(f.listeners, l)
		f.wg.Go(func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				f.accept(i, conn)
			}
		})
	}
	t.Cleanup(f.stop)
	return f
}

func (f *fake) accept(node int, conn net.Conn) {
	f.mu.Lock()
	if config := f.tls[node]; config != nil {
		conn = tls.Server(conn, config)
	}
	f.conns[conn] = node
	f.mu.Unlock()
	f.wg.Add(1)
	go f.serve(node, conn)
}

// pipe is a dialer for WithDialer that connects to a numbered node in memory, so that it works in
// virtual time.
func (f *fake) pipe(_ context.Context, node string) (net.Conn, error) {
	i, err := strconv.Atoi(node)
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	f.accept(i, far)
	return near, nil
}

func (f *fake) stop() {
	for _, l := range f.listeners {
		l.Close()
	}
	f.dropAll()
	f.wg.Wait()
}

func (f *fake) dropAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for c := range f.conns {
		c.Close()
	}
}

// lead makes node n the leader and closes the connections to all other nodes.
func (f *fake) lead(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leader = n
	for c, node := range f.conns {
		if node != n {
			c.Close()
		}
	}
}

func (f *fake) allowChannels(allow bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.noChannels = !allow
}

// setBlocked blocks or unblocks publishing and notifies the connected clients.
func (f *fake) setBlocked(up bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.blocked = up
	for c := range f.conns {
		_, _ = c.Write(native.Append(nil, &native.Flow{Blocked: up}))
	}
}

// fill adds count messages to a queue, with the bodies "0", "1" and so on.
func (f *fake) fill(queue string, count int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range count {
		f.queues[queue] = append(f.queues[queue], native.Delivery{Queue: queue, Body: strconv.AppendInt(nil, int64(i), 10)})
	}
}

func (f *fake) addrs() (out []string) {
	if len(f.listeners) == 0 {
		return []string{"0"} // the node number that the in-memory dialer expects
	}
	for _, l := range f.listeners {
		out = append(out, l.Addr().String())
	}
	return out
}

func (f *fake) serve(node int, conn net.Conn) {
	defer f.wg.Done()
	defer conn.Close()
	defer func() { f.mu.Lock(); delete(f.conns, conn); f.mu.Unlock() }()
	r := native.NewReader(conn, native.DefaultFrameMax)
	var out []byte
	consumers := map[string]native.Consume{}
	unacked := map[uint64]native.Delivery{}
	uploads := map[uint64][]byte{}
	channels := map[uint32]*native.Qos{} // the open channels
	var tag uint64
	var delayed []native.Frame
	refusing := false // once set, all later publishes on this connection are refused, as by a deposed leader
	requeueRange := func(from, to uint64) {
		for n := to; n >= from; n-- { // in reverse, since each goes to the front of its queue
			if d, there := unacked[n]; there {
				delete(unacked, n)
				d.Redelivered = true
				f.queues[d.Queue] = append([]native.Delivery{d}, f.queues[d.Queue]...)
			}
		}
	}
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		requeueRange(1, tag)
	}()
	for {
		t, payload, err := r.Next()
		if err != nil {
			return
		}
		head, _ := native.PeekHead(payload)
		reply := native.Reply{Head: head, Of: t}
		f.mu.Lock()
		if f.reject != nil {
			if reply.Code = f.reject(t, payload); reply.Code != native.OK {
				f.mu.Unlock()
				if reply.Code != noResponse {
					_, _ = conn.Write(native.AppendReply(out, &reply))
				}
				return
			}
		}
		leading := f.leader == node
		if t == native.TypeTx {
			f.txs++
		}
		switch {
		case t == native.TypeHello:
			ok := native.HelloOK{Reply: reply, NodeID: "n", ClusterID: "c", Members: f.addrs(), FrameMax: native.DefaultFrameMax, Heartbeat: 1}
			if f.leader >= 0 {
				ok.Leader = f.addrs()[f.leader]
			}
			out = native.Append(out, &ok)
			if f.blocked {
				out = native.Append(out, &native.Flow{Blocked: true, Reason: "blocked"})
			}
			if !leading {
				out = native.Append(out, &native.Redirect{Leader: ok.Leader, Members: ok.Members})
			}
		case t == native.TypeHeartbeat:
		case !leading:
			reply.Code = native.NotLeader
			out = native.AppendReply(out, &reply)
		case t == native.TypeChannelOpen && f.noVhost:
			reply.Code, reply.Message = native.NotAllowed, "NOT_ALLOWED - vhost / not found"
			out = native.AppendReply(out, &reply)
		case t == native.TypeChannelOpen && f.noChannels && head.Channel != controlChannel:
			reply.Code, reply.Message = native.NotAllowed, "NOT_ALLOWED - number of channels has reached the limit"
			out = native.AppendReply(out, &reply)
		case t == f.dropRequest:
			f.dropRequest = 0
			f.mu.Unlock()
			return
		case t == native.TypeChannelOpen && channels[head.Channel] != nil:
			reply.Code, reply.Message = native.ChannelError, "CHANNEL_ERROR - the channel is open already"
			out = native.AppendReply(out, &reply)
		case t == native.TypeChannelOpen:
			channels[head.Channel] = &native.Qos{}
			out = native.AppendReply(out, &reply)
		case channels[head.Channel] == nil:
			reply.Code, reply.Message = native.ChannelError, "CHANNEL_ERROR - the channel is not open"
			out = native.AppendReply(out, &reply)
		case t == native.TypeChannelClose:
			delete(channels, head.Channel)
			maps.DeleteFunc(consumers, func(_ string, q native.Consume) bool { return q.Channel == head.Channel })
			requeueRange(1, tag) // requeue everything, since no test has deliveries on two channels
			out = native.AppendReply(out, &reply)
		case t == native.TypeQos:
			native.Decode(payload, channels[head.Channel])
			out = native.AppendReply(out, &reply)
		case t == native.TypePublish:
			var p native.Publish
			if err := native.DecodePublish(payload, &p); err != nil {
				f.t.Error(err)
			}
			if p.Upload != 0 {
				p.Body = uploads[p.Upload]
			}
			ok := native.PublishOK{Reply: reply}
			if f.refuse > 0 || refusing {
				refusing = true
				f.refuse--
				ok.Code = f.refuseCode
				out = native.AppendPublishOK(out, &ok)
				break
			}
			key := string(p.Producer) + string(rune(p.Sequence))
			if routed, dup := f.seen[key]; dup && p.Producer != nil {
				ok.Duplicate, ok.Routed = true, routed
			} else {
				if _, there := f.queues[p.RoutingKey]; there {
					ok.Routed = 1
					f.queues[p.RoutingKey] = append(f.queues[p.RoutingKey], native.Delivery{Exchange: p.Exchange,
						RoutingKey: p.RoutingKey, Queue: p.RoutingKey, Properties: p.Properties, Body: p.Body})
				}
				f.seen[key] = ok.Routed
				f.order = append(f.order, p.Sequence)
			}
			if f.loseAfter > 0 {
				f.loseAfter--
				if f.loseAfter == 0 {
					if f.afterLoss != nil {
						f.afterLoss()
					}
					f.mu.Unlock()
					return
				}
			}
			out = native.AppendPublishOK(out, &ok)
		case t == native.TypeTx:
			out = native.Append(out, &native.TxOK{Reply: reply, Routed: []uint32{1}})
		case t == native.TypeBodyPart:
			var p native.BodyPart
			native.Decode(payload, &p)
			uploads[p.Upload] = append(uploads[p.Upload], p.Bytes...)
			out = native.AppendReply(out, &reply)
		case t == native.TypeQueueDeclare:
			var q native.QueueDeclare
			native.Decode(payload, &q)
			if reply.Code = f.deny[q.Name]; reply.Code != native.OK {
				reply.Message = "denied"
			} else if _, there := f.queues[q.Name]; !there && q.Passive {
				reply.Code, reply.Message = native.NotFound, "NOT_FOUND - no queue"
			} else if !there {
				f.queues[q.Name] = []native.Delivery{}
			}
			out = native.Append(out, &native.QueueDeclareOK{Reply: reply, Name: q.Name, Messages: uint64(len(f.queues[q.Name]))})
		case t == native.TypeConsume:
			var q native.Consume
			native.Decode(payload, &q)
			if reply.Code = f.deny[q.Queue]; reply.Code != native.OK {
				reply.Message = "denied"
				out = native.Append(out, &native.ConsumeOK{Reply: reply})
				break
			}
			consumers[q.ConsumerTag] = q
			f.prefetch[q.ConsumerTag] = channels[head.Channel].PrefetchCount
			ok := &native.ConsumeOK{Reply: reply, ConsumerTag: q.ConsumerTag}
			if f.consumeWaits {
				delayed = append(delayed, ok)
				break
			}
			out = native.Append(out, ok)
		case t == native.TypeCancel:
			var q native.Cancel
			native.Decode(payload, &q)
			delete(consumers, q.ConsumerTag)
			out = native.AppendReply(out, &reply)
		case t == native.TypeNack: // the fake broker requeues on every nack
			var a native.Nack
			native.Decode(payload, &a)
			for _, g := range slices.Backward(a.Ranges) {
				requeueRange(g.From, g.To)
			}
			out = native.AppendReply(out, &reply)
		case t == native.TypeAck:
			var a native.Ack
			native.DecodeAck(payload, &a)
			for _, g := range a.Ranges {
				for n := g.From; n <= g.To; n++ {
					if _, there := unacked[n]; !there {
						reply.Code, reply.Message = native.PreconditionFailed, "PRECONDITION_FAILED - unknown delivery tag"
					}
					delete(unacked, n)
				}
			}
			for _, ok := range delayed {
				out = native.Append(out, ok)
			}
			delayed = nil
			out = native.AppendReply(out, &reply)
		case t == native.TypeGet:
			var g native.Get
			native.Decode(payload, &g)
			ok := native.GetOK{Reply: reply}
			if q := f.queues[g.Queue]; len(q) > 0 {
				ok.Found, ok.Delivery = true, q[0]
				f.queues[g.Queue] = q[1:]
				tag++
				ok.Delivery.DeliveryTag = tag
				if !g.AutoAck {
					unacked[tag] = q[0]
				}
			}
			out = native.Append(out, &ok)
		default:
			out = native.AppendReply(out, &reply)
		}
		for _, q := range consumers {
			held := uint32(0)
			for _, d := range unacked {
				if d.ConsumerTag == q.ConsumerTag {
					held++
				}
			}
			for ; len(f.queues[q.Queue]) > 0 && (q.AutoAck || held < f.prefetch[q.ConsumerTag]); held++ {
				tag++
				d := f.queues[q.Queue][0]
				f.queues[q.Queue] = f.queues[q.Queue][1:]
				d.ConsumerTag, d.DeliveryTag = q.ConsumerTag, tag
				if !q.AutoAck {
					unacked[tag] = d
				}
				out = native.AppendDeliver(out, &native.Deliver{Head: native.Head{Channel: q.Channel}, Delivery: d})
			}
		}
		f.mu.Unlock()
		if !r.Ready() {
			if _, err := conn.Write(out); err != nil {
				return
			}
			out = out[:0]
		}
	}
}
