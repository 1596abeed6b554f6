package browse

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func init() { testenv.FixSeed() }

// referenceTopicMatch is the recursive definition of a topic match.
func referenceTopicMatch(pattern, key []string) bool {
	switch {
	case len(pattern) == 0:
		return len(key) == 0
	case pattern[0] == "#":
		return referenceTopicMatch(pattern[1:], key) || len(key) > 0 && referenceTopicMatch(pattern, key[1:])
	case len(key) == 0:
		return false
	}
	return (pattern[0] == "*" || pattern[0] == key[0]) && referenceTopicMatch(pattern[1:], key[1:])
}

func TestMatchesTopic(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		words := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "*", "#", ""}), 0, 5)
		pattern, key := words.Draw(t, "pattern"), words.Draw(t, "key")
		p, k := strings.Join(pattern, "."), strings.Join(key, ".")
		if got, want := matchesTopic(p, k), referenceTopicMatch(splitWords(p), splitWords(k)); got != want {
			t.Fatalf("matchesTopic(%q, %q) = %v, want %v", p, k, got, want)
		}
	})
}

func TestFilterComparesHeadersAsText(t *testing.T) {
	properties, err := amqp091.AppendProperties(nil,
		&amqp091.Properties{Headers: amqp091.Map{"s": "x", "n": int32(-3), "b": true, "f": 1.5, "v": nil}})
	if err != nil {
		t.Fatal(err)
	}
	m := &fsm.Message{RoutingKey: "a.b", Properties: properties}
	for _, c := range []struct {
		filter Filter
		want   bool
	}{
		{Filter{}, true},
		{Filter{Headers: []HeaderFilter{{"s", "x", false}, {"n", "-3", false}, {"b", "true", false},
			{"f", "1.5", false}}}, true},
		{Filter{Headers: []HeaderFilter{{"s", "x", false}, {"n", "3", false}}}, false},
		{Filter{Headers: []HeaderFilter{{"v", "", true}}}, true},
		{Filter{Headers: []HeaderFilter{{"w", "", true}}}, false},
		{Filter{Headers: []HeaderFilter{{"w", "", false}}}, false},
		{Filter{Key: "a.b"}, true},
		{Filter{Key: "a.*"}, true},
		{Filter{Key: "b.*"}, false},
		{Filter{Key: "a.b", Headers: []HeaderFilter{{"s", "y", false}}}, false},
	} {
		if Matches(&c.filter, m) != c.want {
			t.Errorf("filter %+v: got match %v, want the opposite", c.filter, !c.want)
		}
	}
}
