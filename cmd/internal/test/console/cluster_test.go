//go:build browser

package console

import (
	"encoding/json"
	"flag"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/protocol/native"
)

// waitLimit bounds every wait for a condition.
var waitLimit = flag.Duration("wait", 90*time.Second, "longest wait for a condition")

// markup is a name or body that would add an element to the page if it were parsed as HTML.
const markup = `"'><img class=injected src=x onerror=alert(1)>`

// cluster is a set of nodes that a test has started, and a client of them as the user guest.
type cluster struct {
	proctest.Cluster
	t testing.TB
}

// startCluster starts size nodes with the given flags, and waits until users can be created.
func startCluster(t testing.TB, size int, flags ...string) *cluster {
	t.Helper()
	c := &cluster{proctest.Start(t, size, flags...), t}
	await(t, "the feature level of the event exchange", func() bool {
		status, _ := c.try(0, "GET", "/api/exchanges/%2F/amq.rabbitmq.event", "")
		return status == http.StatusOK
	})
	return c
}

// try sends a request to a node. The status is 0 if the node does not answer.
func (c *cluster) try(node int, method, path, body string) (status int, response string) {
	status, text, err := proctest.Request(http.DefaultClient, method, "http://guest:guest@"+c.HTTP()[node]+path, body)
	if status == 0 {
		return 0, err.Error()
	}
	return status, string(text)
}

// api sends a request to the first node's /api, which must succeed, and returns the response.
func (c *cluster) api(method, path, body string) string {
	c.t.Helper()
	status, response := c.try(0, method, "/api/"+path, body)
	if status/100 != 2 {
		c.t.Fatalf("%s %s: status %d: %s", method, path, status, response)
	}
	return response
}

// awaitAPI waits until the response to a GET of a path under /api contains part.
func (c *cluster) awaitAPI(path, part string) {
	c.t.Helper()
	await(c.t, path+" to contain "+part, func() bool {
		_, response := c.try(0, "GET", "/api/"+path, "")
		return strings.Contains(response, part)
	})
}

// firstFollower returns the index of a node that is not the leader.
func (c *cluster) firstFollower() int {
	var status native.ClusterStatus
	_, response := c.try(0, "GET", "/v1/cluster", "")
	must(c.t, json.Unmarshal([]byte(response), &status))
	for _, m := range status.Members {
		if m.State == native.StateFollower {
			return slices.Index(c.HTTP(), m.HTTP)
		}
	}
	c.t.Fatalf("no follower in %s", response)
	return 0
}

// channel opens an AMQP connection with the given name to the vhost "/", and a channel on it.
func (c *cluster) channel(connectionName string) *amqp.Channel {
	c.t.Helper()
	connection, err := amqp.DialConfig(c.Access().AMQPURL(c.AMQP()[0]),
		amqp.Config{Properties: amqp.Table{"connection_name": connectionName}})
	must(c.t, err)
	c.t.Cleanup(func() { _ = connection.Close() }) // the test may have closed it
	channel, err := connection.Channel()
	must(c.t, err)
	return channel
}

// segment escapes a name for a path.
func segment(name string) string { return url.PathEscape(name) }

// quote returns a string as JSON.
func quote(text string) string {
	quoted, _ := json.Marshal(text) // encoding a string cannot fail
	return string(quoted)
}

var must = proctest.Must

func await(t testing.TB, what string, done func() bool) {
	t.Helper()
	proctest.Poller{Timeout: *waitLimit, Interval: 25 * time.Millisecond}.Await(t, what, done)
}
