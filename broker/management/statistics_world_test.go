package management_test

import (
	"encoding/json"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

// observed is a world whose AMQP and HTTP clients connect through a follower.
type observed struct {
	*world
	api webtest.Client
}

func observe(t *testing.T, test func(*testing.T, observed)) {
	t.Helper()
	inWorld(t, func(t *testing.T, w *world) { test(t, observed{w, w.relayed.As(webtest.Root)}) },
		func(c *server.Config) { c.AMQPAddr = c.Cluster.NodeID + ":5672" })
}

// amqp connects to a vhost as the default user.
func (o observed) amqp(vhost string) *amqptest.Conn {
	o.t.Helper()
	socket, err := o.Dialer("192.0.2.3")(o.t.Context(), o.followers[0].AMQPAddr())
	o.check(err)
	c := amqptest.On(o.t, socket)
	c.Open(amqptest.Options{Vhost: vhost, Response: "\x00" + webtest.Root + "\x00" + webtest.Password})
	return c
}

// fields is a decoded response, with its nested values under dotted names.
type fields struct {
	t      *testing.T
	path   string
	values map[string]any
}

// get reads a resource, once the frames in flight have arrived.
func (o observed) get(path string) fields {
	o.t.Helper()
	advance(10 * time.Millisecond)
	var body any
	o.check(json.Unmarshal([]byte(o.api.Must(http.MethodGet, "/api/"+path, "").Body), &body))
	f := fields{o.t, path, map[string]any{}}
	f.flatten("", body)
	return f
}

// getCounted is get, once the follower has also sent the counts of its channels.
func (o observed) getCounted(path string) fields {
	o.t.Helper()
	advance(50 * time.Millisecond)
	return o.get(path)
}

// channelPath returns the path of a channel of the only connection.
func (o observed) channelPath(number int) string {
	name := o.get("connections").values["0.name"].(string)
	return "channels/" + url.PathEscape(name+" ("+strconv.Itoa(number)+")")
}

func (f fields) flatten(prefix string, value any) {
	f.values[strings.TrimSuffix(prefix, ".")] = value
	switch value := value.(type) {
	case map[string]any:
		for name, v := range value {
			f.flatten(prefix+name+".", v)
		}
	case []any:
		f.values[prefix+"length"] = float64(len(value))
		for i, v := range value {
			f.flatten(prefix+strconv.Itoa(i)+".", v)
		}
	}
}

// number returns a numeric field, and ends the test if there is none.
func (f fields) number(name string) float64 {
	f.t.Helper()
	n, ok := f.values[name].(float64)
	if !ok {
		f.t.Fatalf("%s: %s is %v, want a number", f.path, name, f.values[name])
	}
	return n
}

// expect checks assertions separated by spaces: NAME=JSON for equality, NAME~NUMBER for a value
// within 10%, NAME>NUMBER, and !NAME for an absent field. The name may have the prefix "$." for
// "message_stats.".
func (f fields) expect(assertions string) fields {
	f.t.Helper()
	for a := range strings.FieldsSeq(strings.ReplaceAll(assertions, "$.", "message_stats.")) {
		if name, absent := strings.CutPrefix(a, "!"); absent {
			if v, ok := f.values[name]; ok {
				f.t.Errorf("%s: %s is %v, want none", f.path, name, v)
			}
			continue
		}
		at := strings.IndexAny(a, "=~>")
		value, holds := f.values[a[:at]]
		text, _ := json.Marshal(value)
		got, _ := value.(float64)
		want, _ := strconv.ParseFloat(a[at+1:], 64)
		switch a[at] {
		case '=':
			holds = holds && string(text) == a[at+1:]
		case '~':
			holds = holds && math.Abs(got-want) <= math.Abs(want)/10
		case '>':
			holds = holds && got > want
		}
		if !holds {
			f.t.Errorf("%s: got %s, want %s", f.path, text, a)
		}
	}
	return f
}

// everyTenth calls f ten times per second of virtual time.
func everyTenth(d time.Duration, f func()) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for range d / (100 * time.Millisecond) {
		f()
		<-tick.C
	}
}
