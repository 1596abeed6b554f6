package pattern

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func alternatives(format string, n int) string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(list, "|")
}

func TestLargePatternsMatchLikeRegexp(t *testing.T) {
	list := alternatives(`%d\.orders-é`, 300)
	for _, text := range []string{list, "^(" + list + ")$", "(?i)^(?:" + list + `)(\.[a-z]{3})?$`,
		alternatives(`^%d.orders.*$`, 300), alternatives(`(^%d\.orders-é$)`, 300) + "|dlq$"} {
		p, err := Compile(text)
		if err != nil || !p.Large() {
			t.Fatalf("%.40s: %v", text, err)
		}
		negated, err := Compile("^(?!.*(?:" + text + "))")
		if err != nil {
			t.Fatal(err)
		}
		reference := regexp.MustCompile(text)
		for _, name := range []string{"", "0.orders-é", "299.orders-é", "300.orders-é", "7.ORDERS-É.dlq", "7xorders"} {
			pairs, want := PairsOf(name), reference.MatchString(name)
			if (p.MayMatch(&pairs) && p.MatchString(name)) != want || negated.MatchString(name) == want {
				t.Errorf("%.40s on %q: want %t", text, name, want)
			}
		}
	}
}

// Extracting the common prefix would take the parser seconds, and halve the instructions.
func TestLargeAlternativesAreNotFactored(t *testing.T) {
	prefix := strings.Repeat(".", MaxBytes)
	for _, format := range []string{"%sa|%sb", "(?:x|%sa)|(?:%sb|y)", "(?:%sa)|(?:%sb)"} {
		if p, err := Compile(fmt.Sprintf(format, prefix, prefix)); err != nil || p.Instructions() < 2*MaxBytes {
			t.Errorf("%s was factored, or failed: %v", format, err)
		}
	}
}

// BenchmarkCompileLarge compiles a list of names, and the slowest known shapes, at the size limit.
func BenchmarkCompileLarge(b *testing.B) {
	fill := func(unit string, share int) string { return strings.Repeat(unit, (MaxLargeSize/share-8)/len(unit)) }
	for name, text := range map[string]string{
		"names":         "^(" + alternatives(`%d\.orders\.created`, 1800) + ")$",
		"common-prefix": fill(".", 2) + "a|" + fill(".", 2) + "b",
		"nested":        strings.Repeat("(?:", 16) + fill("a|", 2) + strings.Repeat("b)|", 16),
		"counted":       "a{999}a{999}" + strings.Repeat("(?:", 16) + fill(".", 2) + strings.Repeat("b){1}", 16),
		"folded":        "(?i)" + fill(`[A-~]`, 1),
		"folded-class":  "(?i)[" + fill(`\W`, 1) + "]",
		"folded-words":  "(?i)" + fill(`\W`, 1),
		"groups":        fill("(a)", 1),
		"repetitions":   fill("a{1,999}", 1),
		"optional":      fill("a?", 1),
		"comments":      fill("(?#", 1),
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				_, _ = Compile(text)
			}
		})
	}
}
