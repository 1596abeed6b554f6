// Command amqp10 is warren with Azure's AMQP 1.0 client added to its commands "bench" and "chaos".
//
//	CGO_ENABLED=0 go build -o warren-amqp10 ./cmd/internal/tools/driver/amqp10
//	./warren-amqp10 bench --against rabbitmq --workload w1,w2 --repeat 3
//	./warren-amqp10 chaos --duration 5m --loopback
//
// bench measures Warren over both AMQP versions, and RabbitMQ over AMQP 1.0. The 1.0 clients pipeline
// durable messages and accept each delivery separately, whereas the 0-9-1 clients acknowledge
// cumulatively. The 1.0 clients support no fan-out and do not reconnect. go-amqp waits for each frame to
// be written, so --coalesce-writes delays its writes by 1 ms. Batches grow with the rate, so add --rate
// to compare CPU time at equal throughput.
//
// chaos adds two 1.0 connections per node. Both publish bodies of up to 1.3 MiB; one also consumes, and
// releases a tenth of its deliveries. The run fails if an accepted message is lost or a link stalls. A
// detach or the end of a session counts as a closed connection, which fails the run unless a fault
// explains it.
package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/cmd/internal/cli"
	"github.com/warrenmq/warren/cmd/internal/tools/driver"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func main() {
	d := &driver.Driver{Name: "amqp10", Open: open}
	os.Exit(cli.MainWith(d, os.Args[1:], cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}))
}

// conn implements driver.Conn with one session.
type conn struct {
	conn     *amqp.Conn
	sender   *amqp.Sender
	receiver *amqp.Receiver
	latest   *amqp.Message
}

func open(ctx context.Context, socket net.Conn, o driver.Options) (_ driver.Conn, err error) {
	c, address := new(conn), "/queues/"+url.PathEscape(o.Queue)
	// Without timeouts, only the broker or the network can end the connection.
	c.conn, err = amqp.NewConn(ctx, noWriteTimeout{socket}, &amqp.ConnOptions{ContainerID: o.Name, HostName: "vhost:/",
		SASLType: amqp.SASLTypePlain(o.User, o.Password), IdleTimeout: -1})
	if err != nil {
		return nil, classify(err)
	}
	session, err := c.conn.NewSession(ctx, nil)
	if err == nil && o.Publishes {
		c.sender, err = session.NewSender(ctx, address, &amqp.SenderOptions{SettlementMode: amqp.SenderSettleModeUnsettled.Ptr()})
	}
	if err == nil && o.Prefetch > 0 {
		c.receiver, err = session.NewReceiver(ctx, address, &amqp.ReceiverOptions{Credit: int32(o.Prefetch),
			RequestedSenderSettleMode: amqp.SenderSettleModeUnsettled.Ptr()})
	}
	if err != nil {
		c.Close()
		return nil, classify(err)
	}
	return c, nil
}

// noWriteTimeout replaces the option of the library, with which its first keepalive times out.
type noWriteTimeout struct{ net.Conn }

func (noWriteTimeout) SetWriteDeadline(time.Time) error { return nil }

// noDeadline hides a deadline, at which the library may fail a send before the context is done.
type noDeadline struct{ context.Context }

func (noDeadline) Deadline() (time.Time, bool) { return time.Time{}, false }

var durable = &amqp.MessageHeader{Durable: true, Priority: 4} // the default priority is not encoded

func (c *conn) Send(ctx context.Context, id string, body []byte) (driver.Receipt, error) {
	m := &amqp.Message{Header: durable, Data: [][]byte{body}}
	if id != "" {
		m.Properties = &amqp.MessageProperties{MessageID: id}
	}
	receipt, err := c.sender.SendWithReceipt(noDeadline{ctx}, m, nil)
	if err != nil {
		return nil, classify(err)
	}
	return func(ctx context.Context) error {
		state, err := receipt.Wait(ctx)
		if _, accepted := state.(*amqp.StateAccepted); accepted || err != nil {
			return classify(err)
		}
		return fmt.Errorf("%w: %v", driver.ErrRefused, state)
	}, nil
}

func (c *conn) Receive(ctx context.Context) (driver.Delivery, error) {
	m, err := c.receiver.Receive(ctx, nil)
	if err != nil {
		return driver.Delivery{}, classify(err)
	}
	c.latest = m
	d := driver.Delivery{Body: m.GetData(), Redelivered: m.Header == nil || !m.Header.FirstAcquirer}
	if m.Properties != nil {
		d.ID, _ = m.Properties.MessageID.(string)
	}
	return d, nil
}

func (c *conn) Settle(ctx context.Context, requeue bool) error {
	if requeue {
		return classify(c.receiver.ReleaseMessage(ctx, c.latest))
	}
	return classify(c.receiver.AcceptMessage(ctx, c.latest))
}

func (c *conn) Close() { _ = c.conn.Close() }

// classify turns a detach, an end or a close with a condition into a driver.ClosedError.
func classify(err error) error {
	cause, hasCause := errors.AsType[*amqp.Error](err)
	_, detached := errors.AsType[*amqp.LinkError](err)
	_, ended := errors.AsType[*amqp.SessionError](err)
	code := amqp091.NotAllowed // which no fault justifies
	switch {
	case !hasCause && !detached && !ended:
		return err
	case !hasCause || cause.Condition == amqp.ErrCondConnectionForced:
		code = amqp091.ConnectionForced
	case cause.Condition == amqp.ErrCondInternalError:
		code = amqp091.InternalError
	}
	return &driver.ClosedError{Code: code, Text: fmt.Sprintf("%T: %v", err, err)}
}
