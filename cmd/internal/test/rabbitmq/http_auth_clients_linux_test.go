//go:build rabbitmq

package rabbitmq

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

// servicePorts has the addresses that both brokers use in turn.
type servicePorts struct{ amqp, http, mqtt, stomp string }

// serviceClient is a user of the authentication service. The queue q-USER and the topic exchange
// x-USER exist. Its methods return the broker's decision.
type serviceClient struct {
	servicePorts
	t                               *testing.T
	user, password, queue, exchange string
	guest                           *amqp.Channel
	oldAddresses                    bool   // RabbitMQ 3 lacks the current AMQP 1.0 addresses
	stopService                     func() // ends the answers about the user's permissions
}

// channel runs an operation over AMQP 0-9-1.
func (c *serviceClient) channel(operation func(*amqp.Channel) error) string {
	conn, err := amqp.DialConfig("amqp://"+c.amqp, amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: c.user, Password: c.password}}})
	if errors.Is(err, amqp.ErrVhost) { // the broker gave no code
		return "closed"
	} else if refusal, ok := errors.AsType[*amqp.Error](err); ok {
		return fmt.Sprint(refusal.Code)
	}
	must(c.t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(c.t, err)
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	if operation(ch) == nil && ch.Qos(1, 0, false) == nil { // the round trip reports a refused publish
		return "ok"
	}
	return fmt.Sprint((<-closed).Code)
}

func (c *serviceClient) amqp10(operation func(context.Context, *amqp10.Session) error) string {
	ctx, cancel := context.WithTimeout(c.t.Context(), answerTimeout)
	defer cancel()
	conn, err := amqp10.Dial(ctx, "amqp://"+c.amqp, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(c.user, c.password)})
	if err != nil {
		return "refused"
	}
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	if err == nil {
		err = operation(ctx, session)
	}
	must(c.t, ctx.Err())
	return strings.TrimSpace(outcome(err))
}

func (c *serviceClient) dial(address string) (net.Conn, *bufio.Reader) {
	conn, err := net.Dial("tcp", address)
	must(c.t, err)
	must(c.t, conn.SetDeadline(time.Now().Add(answerTimeout)))
	return conn, bufio.NewReader(conn)
}

// stompFrames logs in and sends frames, which lack their end. It returns the command of each answer.
func (c *serviceClient) stompFrames(frames ...string) string {
	conn, in := c.dial(c.stomp)
	defer conn.Close()
	var commands []string
	for _, frame := range append([]string{"CONNECT\naccept-version:1.2\nhost:/\nlogin:" + c.user + "\npasscode:" + c.password}, frames...) {
		_, _ = io.WriteString(conn, frame+"\nreceipt:1\n\n\x00") // the read reports a failure
		answer, _ := in.ReadString(0)
		if commands = append(commands, strings.Fields(answer + " ERROR")[0]); commands[len(commands)-1] == "ERROR" {
			break
		}
	}
	return strings.Join(commands, " ")
}

// The flags of an MQTT CONNECT packet.
const mqttClean, mqttWill = 0x02, 0x04

func mqttText(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s }

func mqttPacket(kind byte, body string) string {
	return string(binary.AppendUvarint([]byte{kind}, uint64(len(body)))) + body
}

// mqttPackets logs in over MQTT 3.1.1, sends packets and closes the socket. It returns each answer in
// hexadecimal.
func (c *serviceClient) mqttPackets(login string, flags byte, packets ...string) string {
	conn, in := c.dial(c.mqtt)
	defer conn.Close()
	connect := mqttText("MQTT") + string([]byte{4, 0xc0 | flags, 0, 0}) + mqttText("id-"+c.user)
	if flags&mqttWill != 0 {
		connect += mqttText("will/"+c.user) + mqttText("gone")
	}
	var answers []string
	for _, packet := range append([]string{mqttPacket(0x10, connect+mqttText(login)+mqttText(c.password))}, packets...) {
		_, _ = io.WriteString(conn, packet) // the read reports a failure
		answer := make([]byte, 2+255)
		_, err := io.ReadFull(in, answer[:2])
		if err == nil {
			answer = answer[:2+int(answer[1])]
			_, err = io.ReadFull(in, answer[2:])
		}
		if err != nil {
			answers = append(answers, "closed")
			break
		}
		answers = append(answers, fmt.Sprintf("%x", answer))
	}
	return strings.Join(answers, " ")
}

// request calls the management API, and returns the status and the user's tags, if it has those.
func (c *serviceClient) request(method, path, body string) string {
	r, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+c.http+"/api/"+path, strings.NewReader(body))
	must(c.t, err)
	r.Close = true
	r.SetBasicAuth(c.user, c.password)
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	must(c.t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	must(c.t, err)
	if path != "whoami" {
		text = nil
	}
	return strings.TrimSpace(fmt.Sprint(answer.StatusCode, " ", response{body: string(text)}.fields("tags")))
}

// throughOutage publishes without a pause, from before the service stops until after the broker has
// refused a new publisher. A pause would make RabbitMQ forget the permission too.
func (c *serviceClient) throughOutage(publish func() error) error {
	if err := publish(); err != nil {
		return err
	}
	refused, result := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			select {
			case <-refused:
				result <- publish()
				return
			default:
				if err := publish(); err != nil {
					result <- err
					return
				}
			}
		}
	}()
	func() {
		defer close(refused)
		newPublisher := func() string {
			return c.channel(func(ch *amqp.Channel) error { return ch.Publish("amq.topic", "new", false, false, amqp.Publishing{}) })
		}
		newPublisher() // Warren's cached answers to these questions outlast those to the others
		c.stopService()
		await(c.t, "a new publisher to be refused", func() bool { return newPublisher() != "ok" })
	}()
	return <-result
}

func mqttThroughOutage(c *serviceClient) string {
	conn, in := c.dial(c.mqtt)
	defer conn.Close()
	exchange := func(packet string) error { // CONNACK and PUBACK have four bytes
		_, _ = io.WriteString(conn, packet) // the read reports a failure
		return errorOf(io.ReadFull(in, make([]byte, 4)))
	}
	must(c.t, exchange(mqttPacket(0x10, mqttText("MQTT")+string([]byte{4, 0xc0 | mqttClean, 0, 0})+
		mqttText("id-"+c.user)+mqttText(c.user)+mqttText(c.password))))
	if c.throughOutage(func() error { return exchange(mqttPacket(0x32, mqttText("steady")+"\x00\x01")) }) != nil {
		return "closed"
	}
	return "ok"
}

const namelessLogin = "amqp login without a name"

type serviceOperation func(*serviceClient) string

func overAMQP(operation func(*serviceClient, *amqp.Channel) error) serviceOperation {
	return func(c *serviceClient) string {
		return c.channel(func(ch *amqp.Channel) error { return operation(c, ch) })
	}
}

// overSTOMP and overHTTP replace USER with the user's name.
func overSTOMP(frame string) serviceOperation {
	return func(c *serviceClient) string { return c.stompFrames(strings.ReplaceAll(frame, "USER", c.user)) }
}

func overHTTP(method, path, body string) serviceOperation {
	return func(c *serviceClient) string {
		return c.request(method, strings.ReplaceAll(path, "USER", c.user), strings.ReplaceAll(body, "USER", c.user))
	}
}

func overMQTT(flags byte, packets ...string) serviceOperation {
	return func(c *serviceClient) string { return c.mqttPackets(c.user, flags, packets...) }
}

func mqttSubscribe(qos string) string { return mqttPacket(0x82, "\x00\x01"+mqttText("a/+")+qos) }

func errorOf[T any](_ T, err error) error { return err }

// serviceOperations has what the clients try, by a name that begins with the protocol.
var serviceOperations = map[string]serviceOperation{
	"amqp login": overAMQP(func(*serviceClient, *amqp.Channel) error { return nil }),
	namelessLogin: func(c *serviceClient) string {
		c.user = ""
		return c.channel(func(*amqp.Channel) error { return nil })
	},
	"amqp publish through an outage": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		return c.throughOutage(func() error {
			return errors.Join(ch.Publish("amq.topic", "steady", false, false, amqp.Publishing{}), ch.Qos(1, 0, false))
		})
	}),
	"mqtt publish through an outage": mqttThroughOutage,
	"amqp declare": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		return errors.Join(errorOf(ch.QueueDeclare("new-"+c.queue, true, false, false, false, nil)),
			ch.ExchangeDeclare("new-"+c.exchange, "direct", true, false, false, false, nil))
	}),
	"amqp declare passively": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		return errors.Join(errorOf(ch.QueueDeclarePassive(c.queue, true, false, false, false, nil)),
			ch.ExchangeDeclarePassive(c.exchange, "topic", true, false, false, false, nil))
	}),
	"amqp declare unnamed": overAMQP(func(_ *serviceClient, ch *amqp.Channel) error {
		return errorOf(ch.QueueDeclare("", false, true, true, false, nil))
	}),
	"amqp dead letters": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		return errorOf(ch.QueueDeclare("new-"+c.queue, true, false, false, false,
			amqp.Table{"x-dead-letter-exchange": c.exchange, "x-dead-letter-routing-key": "dead"}))
	}),
	"amqp alternate exchange": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		return ch.ExchangeDeclare("new-"+c.exchange, "direct", true, false, false, false, amqp.Table{"alternate-exchange": c.exchange})
	}),
	"amqp bind": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		return ch.QueueBind(c.queue, "a.#", c.exchange, false, nil)
	}),
	"amqp unbind": overAMQP(func(c *serviceClient, ch *amqp.Channel) error { return ch.QueueUnbind(c.queue, "a.#", c.exchange, nil) }),
	"amqp bind exchange": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		return ch.ExchangeBind("amq.fanout", "a.*", c.exchange, false, nil)
	}),
	"amqp publish": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		return ch.Publish(c.exchange, "a.b &é", false, false, amqp.Publishing{})
	}),
	"amqp publish copies": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		return ch.Publish(c.exchange, "a", false, false, amqp.Publishing{Headers: amqp.Table{"CC": []any{"copy"}}})
	}),
	"amqp publish directly": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		return errors.Join(ch.Publish("", c.queue, false, false, amqp.Publishing{}), ch.Publish("amq.direct", "a", false, false, amqp.Publishing{}))
	}),
	"amqp publish nowhere": overAMQP(func(_ *serviceClient, ch *amqp.Channel) error {
		return ch.Publish("missing", "a", false, false, amqp.Publishing{})
	}),
	"amqp consume": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		return errorOf(ch.Consume(c.queue, "", false, false, false, false, nil))
	}),
	"amqp consume replies": overAMQP(func(_ *serviceClient, ch *amqp.Channel) error {
		return errorOf(ch.Consume("amq.rabbitmq.reply-to", "", true, false, false, false, nil))
	}),
	"amqp get": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		_, _, err := ch.Get(c.queue, true)
		return err
	}),
	"amqp purge": overAMQP(func(c *serviceClient, ch *amqp.Channel) error { return errorOf(ch.QueuePurge(c.queue, false)) }),
	"amqp delete": overAMQP(func(c *serviceClient, ch *amqp.Channel) error {
		return errors.Join(errorOf(ch.QueueDelete(c.queue, false, false, false)), ch.ExchangeDelete(c.exchange, false, false))
	}),

	"amqp10 login": func(c *serviceClient) string {
		return c.amqp10(func(context.Context, *amqp10.Session) error { return nil })
	},
	"amqp10 publish": func(c *serviceClient) string {
		must(c.t, c.guest.QueueBind(c.queue, "a.b", c.exchange, false, nil))
		return c.amqp10(func(ctx context.Context, s *amqp10.Session) error {
			sender, err := s.NewSender(ctx, map[bool]string{false: "/exchanges/", true: "/exchange/"}[c.oldAddresses]+c.exchange+"/a.b", nil)
			if err != nil {
				return err
			}
			return sender.Send(ctx, amqp10.NewMessage([]byte("a")), nil)
		})
	},
	"amqp10 publish directly": func(c *serviceClient) string {
		return c.amqp10(func(ctx context.Context, s *amqp10.Session) error {
			sender, err := s.NewSender(ctx, map[bool]string{false: "/queues/", true: "/amq/queue/"}[c.oldAddresses]+c.queue, nil)
			if err != nil {
				return err
			}
			return sender.Send(ctx, amqp10.NewMessage([]byte("a")), nil)
		})
	},
	"amqp10 consume": func(c *serviceClient) string {
		return c.amqp10(func(ctx context.Context, s *amqp10.Session) error {
			return errorOf(s.NewReceiver(ctx, map[bool]string{false: "/queues/", true: "/amq/queue/"}[c.oldAddresses]+c.queue, nil))
		})
	},

	"mqtt login":            overMQTT(mqttClean),
	"mqtt login with vhost": func(c *serviceClient) string { return c.mqttPackets("other:"+c.user, mqttClean) },
	"mqtt publish":          overMQTT(mqttClean, mqttPacket(0x32, mqttText("b/c")+"\x00\x01")),
	"mqtt subscribe":        overMQTT(mqttClean, mqttSubscribe("\x01")),
	"mqtt subscribe at 0":   overMQTT(mqttClean, mqttSubscribe("\x00")),
	"mqtt unsubscribe":      overMQTT(mqttClean, mqttSubscribe("\x01"), mqttPacket(0xa2, "\x00\x02"+mqttText("a/+"))),
	"mqtt resume": func(c *serviceClient) string {
		return c.mqttPackets(c.user, 0, mqttSubscribe("\x01")) + " " + c.mqttPackets(c.user, 0)
	},
	"mqtt unused will": func(c *serviceClient) string {
		connack, _, _ := strings.Cut(c.mqttPackets(c.user, mqttClean|mqttWill, mqttPacket(0xe0, "")), " ")
		return connack
	},
	"mqtt will": func(c *serviceClient) string {
		must(c.t, c.guest.QueueBind(c.queue, "will."+c.user, "amq.topic", false, nil))
		decision := c.mqttPackets(c.user, mqttClean|mqttWill)
		await(c.t, "the will", func() bool {
			_, found, err := c.guest.Get(c.queue, true)
			must(c.t, err)
			return found
		})
		return decision
	},

	"stomp login":            func(c *serviceClient) string { return c.stompFrames() },
	"stomp publish":          overSTOMP("SEND\ndestination:/topic/b.c"),
	"stomp publish directly": overSTOMP("SEND\ndestination:/queue/new-q-USER"),
	"stomp subscribe":        overSTOMP("SUBSCRIBE\nid:1\ndestination:/topic/a.*"),
	"stomp consume":          overSTOMP("SUBSCRIBE\nid:1\ndestination:/amq/queue/q-USER"),

	"http login":   overHTTP("GET", "whoami", ""),
	"http list":    overHTTP("GET", "queues", ""),
	"http vhosts":  overHTTP("GET", "vhosts", ""),
	"http show":    overHTTP("GET", "queues/%2F/q-USER", ""),
	"http declare": overHTTP("PUT", "queues/%2F/new-q-USER", `{"durable":true}`),
	"http bind":    overHTTP("POST", "bindings/%2F/e/x-USER/q/q-USER", `{"routing_key":"a.#"}`),
	"http publish": overHTTP("POST", "exchanges/%2F/x-USER/publish", `{"properties":{},"routing_key":"a","payload":"","payload_encoding":"string"}`),
	"http get":     overHTTP("POST", "queues/%2F/q-USER/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`),
	"http delete":  overHTTP("DELETE", "queues/%2F/q-USER", ""),
}
