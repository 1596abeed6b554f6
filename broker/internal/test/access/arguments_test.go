package access

import (
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// rawField encodes a field from a type tag and the bytes that follow it.
func rawField(name string, tag byte, value string) []byte {
	return slices.Concat([]byte{byte(len(name))}, []byte(name), []byte{tag}, []byte(value))
}

func field(name string, value any) []byte { return table(amqp091.Map{name: value}) }

// oddTables returns tables that set an argument to a value in ways that two parsers might read
// differently. harmless is a value that the user may set.
func oddTables(name, value, harmless string) map[string][]byte {
	plain := field(name, value)
	tables := map[string][]byte{
		"plain":                  plain,
		"repeated, first":        slices.Concat(plain, field(name, harmless)),
		"repeated, last":         slices.Concat(field(name, harmless), plain),
		"repeated after void":    slices.Concat(field(name, nil), plain),
		"repeated after integer": slices.Concat(field(name, 1), plain),
		"repeated as bytes":      slices.Concat(field(name, harmless), field(name, []byte(value))),
		"bytes, then harmless":   slices.Concat(field(name, []byte(value)), field(name, harmless)),
		"bytes":                  field(name, []byte(value)),
		"short string":           rawField(name, 's', string(rune(len(value)))+value),
		"array":                  field(name, []any{value}),
		"nested":                 field("a", amqp091.Map{name: value}),
		"after an empty name":    slices.Concat(field("", 1), plain),
		"after a bad table":      slices.Concat(rawField("a", 'F', "\x00\x00\x00\x02\x09?"), plain),
		"after a bad array":      slices.Concat(rawField("a", 'A', "\x00\x00\x00\x01?"), plain),
		"after a huge length":    slices.Concat(rawField("a", 'S', "\xff\xff\xff\xff"), plain),
		"name with NUL":          field(name+"\x00", value),
		"value with NUL":         field(name, value+"\x00"),
		"value with line break":  field(name, value+"\n"),
	}
	// Each type, and some that are unknown, with each width that a parser might assume.
	for _, tag := range []byte("tbBsuUIifDlLdTVSxAF?\x00") {
		for _, width := range []int{0, 1, 2, 4, 5, 8} {
			tables[fmt.Sprintf("after type %q with %d bytes", tag, width)] =
				slices.Concat(rawField("a", tag, string(make([]byte, width))), plain)
		}
	}
	tail := field("z", "tail")
	for n := 1; n < len(tail); n++ {
		tables[fmt.Sprintf("before a field cut at %d", n)] = slices.Concat(plain, tail[:n])
	}
	return tables
}

// Whatever the broker replies to a declaration, no message may take a route that the user could not
// publish to. The default user then takes the same route, to show that the probe would notice.
func TestOddArgumentTablesDoNotBypassPermissions(t *testing.T) {
	t.Parallel()
	rejected := func() []native.Frame {
		return []native.Frame{&native.Publish{RoutingKey: "new"}, &native.Get{Queue: "new"},
			&native.Nack{Ranges: []native.Range{{From: 1, To: 1}}}}
	}
	for _, route := range []struct {
		argument, value, harmless string
		prefix                    []byte
		declare                   func(variant, name string, arguments []byte, needs ...need) *request
		probe                     []native.Frame
	}{
		{"x-dead-letter-exchange", "other.x", "sink", nil, declareQueue, rejected()},
		{"x-dead-letter-routing-key", "private.1", "sent.1", field("x-dead-letter-exchange", "amq.topic"),
			declareQueue, rejected()},
		{"alternate-exchange", "other.x", "sink", nil, declareExchange, []native.Frame{&native.Publish{Exchange: "new"}}},
	} {
		t.Run(route.argument, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				c.administer(putUser(subject), permit(".*", `^(?!other\.x)`, ".*"),
					&native.Bind{Binding: toQueue("amq.topic", "done", "private.*")},
					&native.TopicPermissionPut{Vhost: home, User: subject, Exchange: "amq.topic", Write: `^sent\.`})
				fixture := c.state()
				leaks := func(conn client, arguments []byte) bool {
					r := route.declare("", "new", slices.Concat(route.prefix, arguments))
					if a, ok := conn.(amqpClient); ok { // a malformed table closes the connection
						a.Send(r.amqp...)
						a.Poll(nodetest.Timeout)
						a.Cut()
					} else {
						conn.finish(r)
						conn.close()
					}
					c.admin.finish(onlyNative("probe", route.probe...))
					c.admin.call(&native.QueueDeclare{Name: "done", Passive: true}) // waits for dead letters
					arrived := c.messages("done") > 0
					c.restore(c.state(), fixture)
					return arrived
				}
				tables := oddTables(route.argument, route.value, route.harmless)
				for name, arguments := range tables {
					if leaks(c.openNative(subject, home), arguments) {
						t.Errorf("native: %s: a message took the forbidden route", name)
					}
					if leaks(c.openAMQP(c.leader, subject), arguments) {
						t.Errorf("AMQP: %s: a message took the forbidden route", name)
					}
				}
				for _, name := range []string{"plain", "repeated, first", "after type 'D' with 5 bytes"} {
					if !leaks(c.openNative(defaultUser, home), tables[name]) ||
						!leaks(c.openAMQP(c.leader, defaultUser), tables[name]) {
						t.Errorf("%s: the default user's message did not take the route", name)
					}
				}
			})
		})
	}
}

// The keys in CC and BCC are read once for the check and once for routing.
func TestOddHeadersDoNotBypassTopicPermissions(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		c.administer(putUser(subject), permitAll(home, subject),
			&native.Bind{Binding: toQueue("amq.topic", "done", "private.*")},
			&native.TopicPermissionPut{Vhost: home, User: subject, Exchange: "amq.topic", Write: `^sent\.`})
		n := c.openNative(subject, home)
		send := func(conn *nativeClient, headers []byte) uint64 {
			const headersFlag = 0x20
			encoded := append([]byte{headersFlag, 0, 0, 0, 0, byte(len(headers))}, headers...)
			conn.call(&native.Publish{Exchange: "amq.topic", RoutingKey: "sent.1", Properties: encoded})
			return c.messages("done")
		}
		private, sent := []any{"private.1"}, []any{"sent.2"}
		for _, name := range []string{"CC", "BCC"} {
			for _, headers := range [][]byte{
				slices.Concat(field(name, sent), field(name, private)),
				slices.Concat(field(name, private), field(name, sent)),
				slices.Concat(field(name, nil), field(name, private)),
				slices.Concat(field("CC", sent), field("BCC", sent), field(name, private)),
				slices.Concat(field(name, private), []byte{9}),
				field(name, "private.1"),
				field(name, []any{[]byte("private.1")}),
				field(name, []any{1, nil, private, "private.1"}),
			} {
				if send(n, headers) > 0 {
					t.Fatalf("the headers %q routed a message by a forbidden key", headers)
				}
			}
		}
		if send(c.admin, field("CC", private)) != 1 {
			t.Error("the default user's message was not routed by its CC header")
		}
	})
}
