package amqp10

import (
	"math"
	"testing"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/protocol/amqp10"
)

func init() { firstSerial = math.MaxUint32 - 2 } // every test wraps the server's counters

func FuzzParseAddress(f *testing.F) {
	for _, seed := range []string{"", "/", "q", "/queues/a%2Fb", "/amq/queue/q", "/exchanges/x/k", "/exchange/x", "/topic/%", "/queue"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		a, err := parseAddress(text)
		if err != nil {
			if !is(err, amqp10.InvalidField) {
				t.Fatal(err)
			}
			return
		}
		if text == "/queue" { // it has no newer form
			return
		}
		canonical := "/queues/"
		if a.keyInSubject = false; a.exchange != "" {
			canonical = "/exchanges/" + convert.Escape(a.exchange) + "/"
		}
		if again, err := parseAddress(canonical + convert.Escape(a.key)); again != a || err != nil {
			t.Fatalf("%+v became %+v, %v", a, again, err)
		}
	})
}
