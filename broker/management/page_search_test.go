package management_test

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// column returns one field of each item on a page.
func (o observed) column(path, field string) (values []string) {
	o.t.Helper()
	page := o.get(path)
	for i := range int(page.number("item_count")) {
		values = append(values, fmt.Sprint(page.values["items."+strconv.Itoa(i)+"."+field]))
	}
	return values
}

func TestSearchFindsItemsOfEveryList(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		for _, name := range []string{"red", "blue"} {
			for _, put := range [][2]string{
				{"vhosts/@", `{"description":"about-@"}`},
				{"users/user-@", `{"password_hash":"","tags":"tag-@"}`},
				{"permissions/@/user-@", `{"configure":".*","write":".*","read":".*"}`},
				{"permissions/@/" + webtest.Root, `{"configure":".*","write":".*","read":".*"}`},
				{"topic-permissions/@/user-@", `{"exchange":"topic-@","write":".*","read":".*"}`},
				{"vhost-limits/@/max-queues", `{"value":9}`},
				{"user-limits/user-@/max-channels", `{"value":9}`},
				{"exchanges/@/from-@", `{"type":"direct"}`},
				{"queues/@/queue-@", `{}`},
				{"policies/@/policy-@", `{"pattern":"pattern-@","definition":{"max-length":1}}`},
				{"parameters/shovel/@/shovel-@",
					`{"value":{"src-uri":"amqp:///@","src-queue":"in-@","dest-uri":"amqp:///@","dest-queue":"out-@"}}`},
			} {
				o.api.Must(http.MethodPut, "/api/"+strings.ReplaceAll(put[0], "@", name), strings.ReplaceAll(put[1], "@", name))
			}
			o.api.Must(http.MethodPost, fmt.Sprintf("/api/bindings/%s/e/from-%[1]s/q/queue-%[1]s", name),
				`{"routing_key":"key-`+name+`"}`)
			properties, err := amqp091.AppendMap(nil, amqp091.Map{"connection_name": "app-" + name})
			o.check(err)
			s, err := o.leader.Broker().Open(broker.Client{User: "user-" + name, Peer: "peer-" + name + ":1",
				Properties: properties}, name, sink{})
			o.check(err)
			defer s.Close()
			ch, err := s.Channel(1)
			o.check(err)
			o.check(ch.Consume(t.Context(), broker.Consumer{Queue: "queue-" + name, Tag: "tag-" + name}, func(string) {}))
		}
		advance(time.Second)
		for _, test := range []struct{ list, searches, field, want string }{
			{"queues", "queue-red", "name", "queue-red"},
			{"exchanges", "from-red", "name", "from-red"},
			{"bindings", "from-red key-red", "routing_key", "key-red"},
			{"bindings", "queue-red", "routing_key", "queue-red key-red"},
			{"connections", "peer-red app-red user-red", "user_provided_name", "app-red"},
			{"channels", "peer-red app-red user-red", "connection_details.user_provided_name", "app-red"},
			{"consumers", "tag-red queue-red peer-red app-red user-red", "channel_details.user_provided_name", "app-red"},
			{"users", "user-red tag-red", "name", "user-red"},
			{"vhosts", "red about-red", "name", "red"},
			{"permissions", "user-red", "vhost", "red"},
			{"permissions", "blue", "vhost", "blue blue"},
			{"topic-permissions", "user-red topic-red", "vhost", "red"},
			{"policies", "policy-red pattern-red", "name", "policy-red"},
			{"shovels", "shovel-red in-red out-red", "name", "shovel-red"},
			{"vhost-limits", "red", "vhost", "red"},
			{"user-limits", "user-red", "user", "user-red"},
		} {
			for search := range strings.FieldsSeq(test.searches) {
				for _, query := range []string{strings.ToUpper(search), "^." + search[1:] + "&use_regex=true"} {
					path := test.list + "?page=1&sort=vhost&columns=" + test.field + "&search=" + query
					if got := strings.Join(o.column(path, test.field), " "); got != test.want {
						t.Errorf("%s: got %q, want %q", path, got, test.want)
					}
				}
			}
			o.get(test.list + "?page=1&search=green").expect("items=[] filtered_count=0 total_count>1")
		}
		o.get("connections?sort=user_provided_name&search=app-").expect(`0.vhost="blue" 1.vhost="red"`)
		o.get("channels?sort=connection_details.user_provided_name&search=app-").expect(`0.vhost="blue" 1.vhost="red"`)
		o.get("queues?search=queue-&columns=name").expect(`length=2 0.name="queue-blue"`)
		o.get("queues?page=1&search=queue-&name=red").expect("filtered_count=1")
		o.get("bindings?page=1&name=red").expect("filtered_count=0")
	})
}

// The keys by which queues and bindings are sorted are read without building their objects.
func TestSortOrderAgreesWithTheFieldsShown(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		ch := o.amqp("/").Channel(1)
		ch.Qos(2, false)
		for i, messages := range []int{3, 0, 12, 1, 7} {
			q := &amqp091.QueueDeclare{Queue: "q" + strconv.Itoa(i), Durable: i%2 == 0, AutoDelete: i == 3, Exclusive: i == 1}
			ch.Declare(q)
			ch.Bind(q.Queue, "amq.direct", strconv.Itoa(9-i), nil)
			for range messages {
				ch.Put("", q.Queue, strings.Repeat("m", 40-9*i))
			}
		}
		ch.Consume("q0", "c")
		ch.Ack(ch.Deliver().Tag, false)
		o.api.Must(http.MethodPut, "/api/policies/%2F/p", `{"pattern":"q1","definition":{"max-length":1}}`)
		for list, names := range map[string]string{
			"bindings": "vhost source destination routing_key properties_key",
			"queues": "name vhost type policy durable auto_delete exclusive consumers messages messages_ready " +
				"messages_unacknowledged message_bytes message_bytes_ready messages_ready_details.rate " +
				"message_stats.publish message_stats.publish_details.rate message_stats.ack_details.rate",
		} {
			for field := range strings.FieldsSeq(names) {
				want := o.column(list+"?page=1", field)
				slices.SortFunc(want, compareShown)
				if got := o.column(list+"?page=1&sort="+field, field); !slices.Equal(got, want) || got[len(got)-1] == "<nil>" {
					t.Errorf("%s sorted by %s: got %v, want %v", list, field, got, want)
				}
			}
		}
	})
}

// compareShown orders the values that column returns.
func compareShown(a, b string) int {
	normalize := func(s string) string {
		if x, err := strconv.ParseFloat(s, 64); err == nil {
			return fmt.Sprintf("%020.2f", x)
		}
		return strings.TrimPrefix(s, "<nil>")
	}
	return strings.Compare(normalize(a), normalize(b))
}
