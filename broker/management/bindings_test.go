package management_test

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

func TestImplicitBindingsCanBeHidden(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/queues/%2F/q", "")
		w.root.Must("POST", "/api/bindings/%2F/e/amq.direct/q/q", "")
		for _, path := range []string{"/api/bindings", "/api/bindings/%2F"} {
			w.root.Expect("GET", path+"?columns=source", "", 200, `[{"source":""},{"source":"amq.direct"}]`)
			w.root.Expect("GET", path+"?columns=source&hide_implicit=true", "", 200, `[{"source":"amq.direct"}]`)
		}
	})
}

func TestBuiltInExchangesCanBeHidden(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/exchanges/%2F/amqp", `{"type":"direct"}`)
		for _, path := range []string{"/api/exchanges", "/api/exchanges/%2F"} {
			w.root.Expect("GET", path+"?columns=name&hide_builtin=true", "", 200, `[{"name":"amqp"}]`)
		}
	})
}

// Field report 26. The first spelling of each key is RabbitMQ's.
func TestBindingIsFoundByEverySpellingOfItsKey(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const path = "/api/bindings/%2F/e/amq.direct/q/q"
		c := w.relayed.As(webtest.Root)
		c.Must("PUT", "/api/queues/%2F/q", "")
		c.Must("POST", path, `{"routing_key":"k"}`)
		for _, b := range []struct {
			key, arguments string
			spellings      []string
		}{
			{"a_b", "{}", []string{"a_b", "a%5Fb"}},
			{"a b", "{}", []string{"a+b", "a%20b", "a b"}},
			{"a+b", "{}", []string{"a%2Bb"}},
			{"é/~.*#", "{}", []string{"%C3%A9%2F%7E.%2A%23", "é/%7e.*#"}},
			{"100%", "{}", []string{"100%25", "100%"}},
			{"", "{}", []string{"~"}},
			{"", `{"a":1}`, []string{"~Ajat_Q", "~3f23327efc"}},
			{"k", `{"x-match":"all","b":"c"}`, []string{"k~p8yuZA"}},
		} {
			for _, spelling := range b.spellings {
				bound := c.Must("POST", path, fmt.Sprintf(`{"routing_key":%q,"arguments":%s}`, b.key, b.arguments))
				if got := bound.Header.Get("Location"); got != "q/"+url.PathEscape(b.spellings[0]) {
					t.Errorf("%q has the location %s", b.key, got)
				}
				one := path + "/" + url.PathEscape(spelling)
				c.Expect("GET", one, "", 200, `"properties_key":"`+b.spellings[0]+`"`)
				c.Expect("DELETE", one, "", 204, "")
				c.Expect("DELETE", one, "", 404, "")
			}
		}
		c.Expect("GET", path+"?columns=properties_key", "", 200, `[{"properties_key":"k"}]`)
	})
}
