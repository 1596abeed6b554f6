package resume

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const errorsPage = "../../../../docs/use/errors.md"

// A provocation causes an error, and passes the broker's text to check.
type provocation func(t *testing.T, check func(text string))

// TestErrorsPage provokes each text in the first column of the page's tables. The key of a provocation
// is a part of exactly one text. testdata/clients/pika_errors.py checks the page's last section.
func TestErrorsPage(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(errorsPage)
	if err != nil {
		t.Fatal(err)
	}
	ownTexts, _, _ := strings.Cut(string(page), "## Messages of pika")
	firstCells := strings.Join(regexp.MustCompile(`(?m)^\|[^|]*`).FindAllString(ownTexts, -1), "")
	uses := map[string]int{}
	for _, quoted := range regexp.MustCompile("`[^`]+`").FindAllString(firstCells, -1) {
		listed, found := strings.Trim(quoted, "`"), false
		pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(listed), "…", ".*"))
		for key, provoke := range provocations {
			if !strings.Contains(listed, key) {
				continue
			}
			found = true
			uses[key]++
			t.Run(key, func(t *testing.T) {
				provoke(t, func(got string) {
					if !pattern.MatchString(got) {
						t.Errorf("got\n  %s\nbut the page has\n  %s", got, listed)
					}
				})
			})
		}
		if !found {
			t.Errorf("nothing provokes %q", listed)
		}
	}
	for key := range provocations {
		if uses[key] != 1 {
			t.Errorf("%d texts on the page contain %q, want 1", uses[key], key)
		}
	}
}

// byRequests returns a provocation whose error arrives on the connection of the channel that send gets.
func byRequests(send func(c *testCluster, ch *amqptest.Channel), configure ...func(*server.Config)) provocation {
	return onConnection(func(c *testCluster) *amqptest.Conn {
		ch := c.connect()
		send(c, ch)
		return ch.Conn
	}, configure...)
}

// onConnection returns a provocation whose error arrives on the connection that cause returns.
func onConnection(cause func(c *testCluster) *amqptest.Conn, configure ...func(*server.Config)) provocation {
	return func(t *testing.T, check func(string)) {
		onCluster(t, func(_ *testing.T, c *testCluster) { check(nextError(cause(c))) }, configure...)
	}
}

// nextError returns the text of the next close or return on any channel, or "basic.nack" for a nack.
func nextError(conn *amqptest.Conn) string {
	conn.T.Helper()
	for {
		e, state := conn.Poll(10 * time.Minute)
		if e == nil {
			return fmt.Sprintf("no error, and the connection's state is %d", state)
		}
		switch m := e.Method.(type) {
		case *amqp091.ConnectionClose:
			return m.ReplyText
		case *amqp091.ChannelClose:
			return m.ReplyText
		case *amqp091.BasicReturn:
			return m.ReplyText
		case *amqp091.BasicNack:
			return "basic.nack"
		}
	}
}
