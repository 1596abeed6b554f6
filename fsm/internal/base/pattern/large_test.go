package pattern

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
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

// Few instructions may be active at one position, however long the list is.
func TestListsOfNamesShareTheirPrefixes(t *testing.T) {
	for _, format := range []string{`svc%d\.created`, `^svc%d\.created$`, `(^svc%d.*)`, `.*svc%d$`, `\w+%d`} {
		p, err := Compile(alternatives(format, 1500))
		if err != nil {
			t.Fatal(err)
		}
		var s scan
		s.load("svc")
		s.run(&p.extended.main, func(int) bool { return true })
		if ran := len(slices.DeleteFunc(s.visited, func(step uint64) bool { return step == 0 })); ran > 40 {
			t.Errorf("%s: %d instructions ran", format, ran)
		}
	}
}

func TestFactoringKeepsTheMeaning(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(n int, from ...string) (text string) {
		for range random.IntN(n) {
			text += from[random.IntN(len(from))]
		}
		return text
	}
	for range 3000 {
		text := fmt.Sprintf([]string{"%s", "^(%s)$", "^(?!(%s)$)", "^(%s)*$"}[random.IntN(4)], pick(14, "|", "|", "|", "a", "a", "b",
			"ab", "(?i:a)", "A", "^", "$", ".", ".*", "a*", "a+", "a?", "(ab)*", "a{2}", "[ab]", "[^a]", `\b`, "(a|ab|)", "(?=a)", "(?<!b)"))
		small, err1 := Compile(text)
		large, err2 := compileLarge(text)
		if err1 != nil || err2 != nil {
			t.Fatal(text, err1, err2)
		}
		for range 20 {
			if name := pick(5, "a", "b", "A", "-"); small.MatchString(name) != large.MatchString(name) {
				t.Fatalf("%s on %q: the large form gives %t", text, name, large.MatchString(name))
			}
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

func TestShortPatternsEvictNoLongOne(t *testing.T) {
	var c Cache
	long := alternatives("name%d", 300)
	first, _ := c.Compile(long)
	for i := range 100 {
		_, _ = c.Compile(fmt.Sprint(i))
	}
	if again, err := c.Compile(long); err != nil || again != first {
		t.Errorf("compiled again: %v", err)
	}
}
