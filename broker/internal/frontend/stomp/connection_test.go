package stomp_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

func TestConnect(t *testing.T) {
	run(t, func(c *cluster) {
		c.api().Must("PUT", "/api/users/u", `{"password":"a\\b:c","tags":""}`)
		c.api().Permit("%2F", "u", "", "", "")
		c.api().Must("PUT", "/api/vhosts/10.0.0.1", "")
		for headers, want := range map[string]string{
			"accept-version:": "1.0 0,0",
			"accept-version:1.1,1.0,2.0 heart-beat:10,20000": "1.1 20000,1000",
			"host:localhost heart-beat:0,1":                  "1.2 1000,0",
			`host:::1 login:u passcode:a\b:c`:                "1.2 0,0",
			`login:u passcode:a\\b\cc`:                       "1.2 0,0",
		} {
			f := c.dial().send(hello(headers)).expect("CONNECTED")[0]
			equal(c, f.Get("version")+" "+f.Get("heart-beat"), want)
		}
		for first, want := range map[string]string{
			hello("passcode:wrong"):                       "Bad CONNECT",
			hello("host:missing"):                         "Bad CONNECT",
			hello(`host:10.0.0.1 login:u passcode:a\b:c`): "Bad CONNECT",
			hello("heart-beat:often"):                     "Bad CONNECT",
			hello("accept-version:2.0"):                   "Version mismatch",
			hello("a:" + strings.Repeat("x", 64<<10)):     "Malformed frame",
			hello() + "|" + strings.Repeat("x", 64<<10):   "Malformed frame",
			"CONNECT": "Bad CONNECT",
			"SEND >q": "Illegal command",
		} {
			c.dial().send(first, "SEND >q").expect("ERROR " + want + ", closed")
		}
		equal(c, c.queues(), 0)
	})
}

func TestSettingsThatRefuseClients(t *testing.T) {
	for _, configure := range []func(*server.Config){
		func(c *server.Config) { c.Broker.RefusedLogins = []string{"stomp-password"} },
		func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelSTOMP - 1)) },
	} {
		run(t, func(c *cluster) {
			k := c.dial().send(hello())
			pass(4 * time.Second)
			k.expect("ERROR Bad CONNECT, closed")
		}, configure)
	}
}

func TestHeartbeats(t *testing.T) {
	run(t, func(c *cluster) {
		k := &client{socket: c.Dial(c.Followers()[0].STOMPAddr())}
		k.send(hello("heart-beat:1000,1000"))
		pass(quietTime)
		var killing sync.WaitGroup
		killing.Go(c.Leader().Kill)
		defer killing.Wait()
		for range 4 {
			pass(2500 * time.Millisecond)
			k.write("\r\n")
		}
		silent := time.Now()
		output, _ := io.ReadAll(k.socket)
		equal(c, time.Since(silent).Round(time.Second), 3*time.Second)
		equal(c, strings.Contains(string(output), strings.Repeat("\n", 13)+"ERROR\nmessage:Timeout\n"), true)
	})
}

func TestMistakesLeaveTheConnectionOpen(t *testing.T) {
	run(t, func(c *cluster) {
		k, long := c.connect(), strings.Repeat("n", 256)
		for want, frames := range map[string][]string{
			"Bad command":         {"PUBLISH", "CONNECT"},
			"Missing destination": {"SEND", "SUBSCRIBE"},
			"Unknown destination": {"SEND >/app/x"},
			"Invalid destination": {"SEND >", "SEND >/queue", "SEND >/topic/", "SEND >/queue/a/b", "SEND >/exchange//k", "SEND >" + long,
				`SEND >a\nb`, "SEND >/temp-queue/t", "SUBSCRIBE >/temp-queue/t", "SUBSCRIBE >/reply-queue/r"},
			"Invalid header": {"SEND >q message-id:1", "SEND >q priority:256", "SEND >q timestamp:now", "SEND >q expiration:soon",
				"SEND >q type:" + long, "SEND >q " + long + ":v", "SEND >q x-max-length:many", "SEND >q user-id:other", "SEND >q CC:x",
				"SUBSCRIBE >q selector:a=1", "SUBSCRIBE >q ack:never", "SUBSCRIBE >q prefetch-count:-1", "SUBSCRIBE >q id:1 durable:yes",
				"SUBSCRIBE >q x-stream-offset:5", "SUBSCRIBE >q id:/temp-queue/t", "ACK id:1"},
			"Missing header":      {"ACK"},
			"Missing Header":      {"SUBSCRIBE >/topic/t durable:true"},
			"Missing transaction": {"BEGIN", "COMMIT"},
			"Bad transaction":     {"SEND >q transaction:t", "ABORT transaction:t"},
			"not_found":           {"SEND >/amq/queue/q"},
		} {
			for _, f := range frames {
				c.Log(f)
				k.send("SEND >/topic/t receipt:1", f+" receipt:2|body", "UNSUBSCRIBE id:none receipt:3").
					expect("RECEIPT 1, ERROR 2 " + want + ", RECEIPT 3")
			}
		}
		equal(c, c.queues(), 0)
	})
}

func TestErrorsThatCloseTheConnection(t *testing.T) {
	run(t, func(c *cluster) {
		c.connect().send("SEND >held|m", "SEND >full x-max-length:1 x-overflow:reject-publish|1", "SEND >full|2").leave()
		for f, want := range map[string]string{
			"SEND >/exchange/missing":                                        "not_found",
			"SUBSCRIBE >/amq/queue/missing":                                  "not_found",
			"SUBSCRIBE >/exchange/missing id:d durable:true exclusive:false": "not_found",
			"SEND >full":                                "precondition_failed",
			"SEND >/amq/queue/full":                     "queue_full",
			"SUBSCRIBE >other id:1":                     "Duplicated subscription identifier",
			`SEND >q a:\t`:                              "Malformed frame",
			"SEND >q content-length:1|é":                "Malformed frame",
			"SEND >q content-length:9999999999":         "Message too large",
			"SEND >q|" + strings.Repeat("x", 1<<10+1):   "Message too large",
			"SEND >q a:" + strings.Repeat("x", 128<<10): "Malformed frame",
		} {
			k := c.connect()
			k.send("SUBSCRIBE >held id:1 ack:client").expect("m")
			k.send("SEND >/topic/t receipt:1", strings.Replace(f, " ", " receipt:2 ", 1), "SEND >/topic/t receipt:3", "DISCONNECT receipt:4").
				expect("RECEIPT 1, ERROR 2 " + want + ", closed")
		}
		equal(c, c.drain("held")+c.drain("full"), "m1")
		equal(c, c.queues(), 2)
	}, func(c *server.Config) { c.AMQP.MaxMessage = 1 << 10 })
}

func TestLimitsPerConnection(t *testing.T) {
	run(t, func(c *cluster) {
		for _, limit := range []struct {
			count        int
			format, want string
		}{
			{64, "BEGIN transaction:%d", "ERROR Bad transaction"},
			{256, "SEND >/topic/t reply-to:/temp-queue/%d", "ERROR Too many temporary queues"},
			{256, "SEND >q%d x-max-length:1", ""},
		} {
			k := c.connect().send("SEND >first x-max-length:1")
			for i := range limit.count + 1 {
				k.send(fmt.Sprintf(limit.format, i))
			}
			pass(10 * time.Second)
			k.expect(limit.want)
			k.send("SEND >first receipt:r").expect("RECEIPT r")
		}
	})
}

func TestPermissions(t *testing.T) {
	run(t, func(c *cluster) {
		const own = "^(amq.topic$|stomp-subscription-)"
		c.api().PutUser("page", "")
		c.api().Permit("%2F", "page", own, own, own)
		allow := func(topic string) {
			c.api().Must("PUT", "/api/topic-permissions/%2F/page", fmt.Sprintf(`{"exchange":"amq.topic","write":%q,"read":%[1]q}`, topic))
		}
		allow("^chat$")
		const durable = "SUBSCRIBE >/topic/news id:d1 durable:true auto-delete:false"
		c.connect().send(durable, "UNSUBSCRIBE id:d1", "SEND >/topic/news|kept", "SEND >q|kept").leave()
		for _, f := range []string{"SEND >/topic/news", "SUBSCRIBE >/topic/#", "SUBSCRIBE >/exchange/amq.topic/#", durable,
			"SEND >q", "SEND >/amq/queue/q", "SUBSCRIBE >/amq/queue/q", "SUBSCRIBE >/topic/chat x-queue-name:q",
			"SEND >/topic/chat reply-to:/temp-queue/t", "SEND >/reply-queue/q transaction:t"} {
			c.connect("login:page").send("BEGIN transaction:t", f+" receipt:r").expect("ERROR r access_refused, closed")
		}
		equal(c, c.drain("q")+c.drain(durableQueue), "keptkept")
		k := c.connect("login:page")
		k.send("SUBSCRIBE >/topic/chat", "SEND >/topic/chat|hi").expect("hi")
		allow("^other$")
		k.expect("ERROR access_refused, closed")
	})
}

func TestOperatorsSeeAndCloseConnections(t *testing.T) {
	run(t, func(c *cluster) {
		c.api().Must("PUT", "/api/vhost-limits/%2F/max-connections", `{"value":1}`)
		k := c.connect("accept-version:1.1")
		k.send("SUBSCRIBE >q id:s", "SEND >q|m").expect("m")
		c.dial().send(hello()).expect("ERROR not_allowed, closed")
		pass(6 * time.Second)
		c.api().Expect("GET", "/api/connections", "", 200, `"protocol":"STOMP 1.1"`)
		c.api().Expect("GET", "/api/consumers", "", 200, `"consumer_tag":"T_s"`)
		c.api().Expect("GET", "/metrics", "", 200, `rabbitmq_global_messages_received_total{protocol="stomp"} 1`)
		c.api().Expect("GET", "/metrics", "", 200, `rabbitmq_global_consumers{protocol="stomp"} 1`)
		c.api().Must("DELETE", "/api/connections/username/root", "")
		k.expect("ERROR connection_forced, closed")
	})
}

func TestAlarm(t *testing.T) {
	run(t, func(c *cluster) {
		worker, patient, hasty := c.connect(), c.connect(), c.connect()
		m := worker.send("SEND >in|1", "SEND >in|2", "SUBSCRIBE >in ack:client prefetch-count:1").expect("1")
		c.memory.Store(2 * memoryLimit)
		pass(3 * time.Second)
		worker.send("SEND >/topic/t receipt:r", ack(m[0])).expect("2")
		patient.send("SEND >q|kept", "DISCONNECT receipt:bye").expect("")
		hasty.send("SEND >q|dropped", "BEGIN transaction:t receipt:r", "DISCONNECT").expect("ERROR Frames not applied, closed")
		c.connect().send("SEND >q|dropped", "DISCONNECT").expect("ERROR Frames not applied, closed")
		pass(time.Minute)
		c.memory.Store(0)
		pass(3 * time.Second)
		worker.expect("RECEIPT r")
		patient.expect("RECEIPT bye, closed")
		equal(c, c.drain("q"), "kept")
	})
}

func (c *cluster) upgrade(address string, o websocket.DialOptions) (*websocket.Conn, error) {
	o.HTTPClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return c.Dial(address), nil }}}
	ws, _, err := websocket.Dial(c.Context(), "ws://"+address+"/ws", &o)
	return ws, err
}

func TestEachFrameIsOneWebSocketMessage(t *testing.T) {
	run(t, func(c *cluster) {
		address := c.Followers()[0].STOMPAddr()
		_, err := c.upgrade(address, websocket.DialOptions{HTTPHeader: http.Header{"Origin": {"https://other.example"}}})
		equal(c, strings.Contains(fmt.Sprint(err), "403"), true)
		for selected, offered := range map[string][]string{"": nil, "v11.stomp": {"v10.stomp", "v11.stomp"}} {
			ws, err := c.upgrade(address, websocket.DialOptions{Subprotocols: offered})
			c.ok(err)
			ws.SetReadLimit(-1)
			equal(c, ws.Subprotocol(), selected)
			expect := func(kind websocket.MessageType, prefix, suffix string) {
				got, b, err := ws.Read(c.Context())
				if got != kind || !strings.HasPrefix(string(b), prefix) || !strings.HasSuffix(string(b), suffix) {
					c.Fatalf("got %v %.200q, %v; want %.20q", got, b, err, suffix)
				}
			}
			texts := []string{"a", strings.Repeat("é", 100_000), "", strings.Repeat("€", 500_000)}
			input := encode(hello("heart-beat:0,9000"), "SUBSCRIBE >/topic/t", "SEND >/topic/t|\xff")
			for _, text := range texts {
				input += encode("SEND >/topic/t|" + text)
			}
			c.ok(ws.Write(c.Context(), websocket.MessageText, []byte(input[:3])))
			c.ok(ws.Write(c.Context(), websocket.MessageBinary, []byte(input[3:])))
			expect(websocket.MessageText, "CONNECTED", "\n\n\x00\n")
			expect(websocket.MessageBinary, "MESSAGE", "\n\n\xff\x00\n")
			for _, text := range texts {
				expect(websocket.MessageText, "MESSAGE", "\n\n"+text+"\x00\n")
			}
			expect(websocket.MessageText, "\n", "\n")
			c.ok(ws.Write(c.Context(), websocket.MessageText, []byte(encode("DISCONNECT receipt:r"))))
			expect(websocket.MessageText, "RECEIPT", "\x00\n")
			_, _, err = ws.Read(c.Context())
			equal(c, websocket.CloseStatus(err), websocket.StatusNormalClosure)
		}
	})
}

func TestAMQP091OverWebSocket(t *testing.T) {
	run(t, func(c *cluster) {
		k := c.connect()
		k.send("SUBSCRIBE >q").expect("")
		for _, offered := range [][]string{nil, {"amqp"}} {
			ws, err := c.upgrade(c.Followers()[1].AMQPAddr(), websocket.DialOptions{Subprotocols: offered})
			c.ok(err)
			ch := c.amqpOn(websocket.NetConn(c.Context(), ws, websocket.MessageBinary))
			c.ok(ch.Publish("", "q", false, false, amqp.Publishing{Body: []byte("m")}))
			k.expect("m")
			_ = ws.CloseNow()
		}
	})
}

// The relay has one connection for the server's messages, and forwards each browser's frames on another.
func TestFramesOfSpringsRelay(t *testing.T) {
	run(t, func(c *cluster) {
		system := c.connect("accept-version:1.1,1.2 heart-beat:10000,10000 host:/")
		browser := c.connect("accept-version:1.1,1.0 heart-beat:10000,10000")
		const toUser = ">/exchange/amq.direct/replies-user1a simpOrigDestination:/user/exchange/amq.direct/replies"
		browser.send("SUBSCRIBE id:sub-0 "+toUser, "SUBSCRIBE id:sub-1 >/topic/rooms/7", "UNSUBSCRIBE id:sub-2").write("\n").expect("")
		system.send("SEND >/queue/a/b content-length:1|1", "SEND "+toUser+" content-type:application/json content-length:2|{}").
			expect("ERROR Invalid destination")
		equal(c, browser.expect("{}")[0].Get("simpOrigDestination"), "/user/exchange/amq.direct/replies")
		c.ok(system.send("SEND >/topic/rooms/7 content-length:1|2", "DISCONNECT").socket.Close())
		equal(c, browser.expect("2")[0].Get("subscription"), "sub-1")
		c.ok(browser.send("DISCONNECT").socket.Close())
		equal(c, c.queues(), 0)
	})
}
