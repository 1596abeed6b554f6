package topic

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

// naiveMatch translates the filter to a regular expression.
func naiveMatch(filter, topic string) bool {
	pattern := strings.NewReplacer(`\+`, `[^/]*`, `/#`, `(/.*)?`, `#`, `.*`).Replace(regexp.QuoteMeta(filter))
	return regexp.MustCompile(`(?s)^`+pattern+`$`).MatchString(topic) && !(topic[0] == '$' && HasWildcard(filter[:1]))
}

func compare(t *testing.T, filter, topic string) (matched bool) {
	if FromKey(Key(topic)) != topic {
		t.Fatalf("the key of %q is not reversible", topic)
	}
	if !ValidFilter(filter) || !Valid(topic) {
		return false
	}
	if name := Queue("c", filter); !isText(name) {
		t.Fatalf("filter %q has the invalid queue %q", filter, name)
	}
	_, filter = Split(filter)
	if matched = Match(filter, topic); matched != naiveMatch(filter, topic) {
		t.Fatalf("Match(%q, %q) = %t", filter, topic, matched)
	}
	return matched
}

func TestMatchAgreesWithANaiveMatcher(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	draw := func(words ...string) string {
		levels := make([]string, 1+random.IntN(4))
		for i := range levels {
			levels[i] = words[random.IntN(len(words))]
		}
		return strings.Join(levels, "/")
	}
	matches := 0
	for range 30_000 {
		if compare(t, draw("a", "a.b", "", "*", "$a", "+", "+", "#"), draw("a", "a.b", "", "*", "$a")) {
			matches++
		}
	}
	if matches < 1000 {
		t.Fatalf("only %d pairs matched", matches)
	}
}

func FuzzMatch(f *testing.F) {
	f.Add("a/+/#", "a/b.c")
	f.Add("$share/"+strings.Repeat("𝄞", 60)+"/#", "$a")
	f.Fuzz(func(t *testing.T, filter, topic string) { compare(t, filter, topic) })
}

func TestValidFilter(t *testing.T) {
	for want, filters := range map[bool][]string{
		true: {"#", "+", "/", "a/+/#", "$share", "$share/g/#", "$share/g//", strings.Repeat("a", 255)},
		false: {"", "a#", "#/", "a/+b", "\xff", "a\x00", "$share/", "$share/g", "$share/g/", "$share//a", "$share/+/a",
			strings.Repeat("a", 256)},
	} {
		for _, filter := range filters {
			if ValidFilter(filter) != want {
				t.Errorf("ValidFilter(%q) = %t", filter, !want)
			}
		}
	}
}
