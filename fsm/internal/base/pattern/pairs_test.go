package pattern

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestShortcutsAgreeWithRegexp(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	join := func(limit int, parts ...string) string {
		var b strings.Builder
		for range r.IntN(limit + 1) {
			b.WriteString(parts[r.IntN(len(parts))])
		}
		return b.String()
	}
	for range 5000 {
		text := join(6, "a", "b", "ab", "é", "(ab)", "(ba|b)", "(?i)", "(?i:ab)", "*", "+", "?", "{0}", "{2}", "|", "^", "$",
			".*", ".*", "^", "$", "(?m)", "(?s)", ".", `\x{FFFD}`, `\x{D800}`, "[Aa]", "(?!ab)", "(?<!ba)", "(?=(ab))", `\Z`)
		p, err := Compile(text)
		for i := 0; err == nil && i < 20; i++ {
			name := join(6, "a", "b", "A", "B", "é", "\xc3", "\n", "\ufffd")
			if p.plain != nil && p.MatchString(name) != p.plain.MatchString(name) {
				t.Fatalf("%q matches %q: %t, unlike package regexp", text, name, p.MatchString(name))
			}
			if pairs := PairsOf(name); p.MatchString(name) && !p.MayMatch(&pairs) {
				t.Fatalf("%q matches %q, which its pairs rule out", text, name)
			}
		}
	}
}

func TestMayMatchRulesOutOtherLiterals(t *testing.T) {
	pairs := PairsOf("tenant-12.orders")
	for _, text := range []string{`^tenant-345\.`, `.*\.invoices$`, `^(billing)+-\d`, `^tenant-\d+\.audit`, `^(?!amq).*team7`} {
		if mustCompile(t, text).MayMatch(&pairs) {
			t.Errorf("%q was not ruled out", text)
		}
	}
}

func TestCommonPatternsAreLiterals(t *testing.T) {
	for _, text := range []string{``, `^`, `.*`, `^.*$`, `^$`, `^amq\.`, `^orders\..*$`, `.*\.dlq$`, `retry`} {
		if mustCompile(t, text).literal == nil {
			t.Errorf("%q is not matched as a literal", text)
		}
	}
}
