package frontend_test

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
)

// lineConn is a complete front end for a protocol of text lines, with one channel:
//
//	USER PASSWORD           ok
//	declare QUEUE           ok
//	publish QUEUE ID BODY   confirmed ID, or full ID; before that perhaps blocked, then unblocked
//	consume QUEUE           ok, then message TAG BODY for each delivery, or cancelled
//	ack TAG
//	quit                    bye, once all requests are applied
//
// Every failure ends the connection with "error TEXT".
type lineConn struct {
	*frontend.Conn
	session *frontend.Session
	channel *frontend.Channel
}

const maxLineBytes = 4 << 20

func serveLines(c *frontend.Conn) {
	n := &lineConn{Conn: c}
	if err := n.run(); err != nil {
		n.send("error", cmp.Or(c.Failure(), err))
	}
	c.Linger(time.Second)
}

func (n *lineConn) run() error {
	lines := bufio.NewScanner(n.Conn)
	lines.Buffer(nil, maxLineBytes)
	lines.Split(func(b []byte, _ bool) (int, []byte, error) { return bufio.ScanLines(b, false) }) // whole lines only
	for handle := n.login; lines.Scan(); handle = n.serve {
		if n.session != nil && lines.Text() == "quit" {
			return n.quit()
		}
		var words [4]string
		copy(words[:], strings.SplitN(lines.Text(), " ", len(words)))
		if err := handle(words); err != nil {
			return err
		}
	}
	return lines.Err()
}

func (n *lineConn) login(words [4]string) (err error) {
	id, refused := n.Login(auth.Login{Method: auth.ByPassword, User: words[0], Secret: words[1]})
	if refused != nil {
		return errors.New("login refused")
	}
	if n.session, err = n.Open(id, broker.Client{}, "/", n); err != nil {
		return err
	}
	if n.channel, err = n.session.OpenChannel(1, n); err != nil {
		return err
	}
	n.channel.EnableConfirms()
	n.FinishHandshake(0)
	n.send("ok")
	return nil
}

func (n *lineConn) serve(words [4]string) (err error) {
	switch ch, queue := n.channel, words[1]; {
	case len(queue) > fsm.MaxNameBytes:
		return errors.New("the name is too long")
	case words[0] == "declare":
		ch.Do(len(queue), func() error {
			_, err := ch.DeclareQueue(ch.Context(), broker.Queue{Name: queue, Durable: true})
			if err == nil {
				n.send("ok")
			}
			return err
		})
	case words[0] == "consume":
		ch.Do(len(queue), func() error {
			return ch.Consume(ch.Context(), broker.Consumer{Queue: queue}, func(string) { n.send("ok") })
		})
	case words[0] == "publish":
		var m frontend.Message
		m.RoutingKey, m.Properties, m.Body = queue, []byte{0, 0}, []byte(words[3])
		if m.Token, err = strconv.ParseUint(words[2], 10, 64); err != nil {
			return err
		}
		return ch.Publish(&m)
	case words[0] == "ack":
		tag, err := strconv.ParseUint(words[1], 10, 64)
		if err != nil {
			return err
		}
		return ch.Settle(fsm.Acknowledge, tag, false, func(err error) error { return err })
	default:
		return errors.New("unknown request")
	}
	return nil
}

func (n *lineConn) quit() error {
	n.session.Drain(true)
	err := cmp.Or(n.session.Close(), n.Failure(), n.channel.TakeFailure())
	if err == nil {
		n.send("bye")
	}
	return err
}

func (n *lineConn) send(words ...any) {
	n.Out.Append(func(b []byte) []byte { return fmt.Appendln(b, words...) })
}

func (n *lineConn) Deliver(d broker.Delivery)     { n.send("message", d.Tag, string(d.Message.Body)) }
func (n *lineConn) Cancelled(broker.Cancellation) { n.send("cancelled") }
func (n *lineConn) PublishError(err error) error  { return err }
func (n *lineConn) Failed(error)                  {} // no error of this protocol ends only the channel

func (n *lineConn) Blocked(reason string) {
	if reason == "" {
		n.send("unblocked")
	} else {
		n.send("blocked")
	}
}

func (n *lineConn) Confirm(id uint64, code fsm.Code, _ bool) {
	if code == fsm.OK {
		n.channel.CountConfirms(1, 0)
		n.send("confirmed", id)
	} else {
		n.channel.CountConfirms(0, 1)
		n.send("full", id)
	}
}
