package pattern

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// expression is a generated pattern together with its meaning, which is defined without the parser:
// ends returns the positions at which a match that starts at from can finish.
type expression struct {
	text string
	ends func(name []rune, from int) []int
}

func (e expression) matches(name []rune) bool {
	for from := range len(name) + 1 {
		if len(e.ends(name, from)) > 0 {
			return true
		}
	}
	return false
}

// after returns the positions at which e can finish if it starts at any of starts.
func (e expression) after(name []rune, starts []int) (ends []int) {
	for _, from := range starts {
		ends = append(ends, e.ends(name, from)...)
	}
	slices.Sort(ends)
	return slices.Compact(ends)
}

func oneOf(text, runes string) expression {
	return expression{text, func(name []rune, from int) []int {
		if from < len(name) && strings.ContainsRune(runes, name[from]) {
			return []int{from + 1}
		}
		return nil
	}}
}

func condition(text string, holds func(name []rune, at int) bool) expression {
	return expression{text, func(name []rune, from int) []int {
		if holds(name, from) {
			return []int{from}
		}
		return nil
	}}
}

const alphabet = "abAé(\n"

func isWordAt(name []rune, at int) bool {
	return at >= 0 && at < len(name) && strings.ContainsRune("abA", name[at])
}

var atoms = []expression{
	oneOf(`a`, "a"), oneOf(`a`, "a"), oneOf(`b`, "b"), oneOf(`é`, "é"), oneOf(`(?i:a)`, "aA"),
	oneOf(`.`, "abAé("), oneOf(`(?s:.)`, alphabet), oneOf(`\w`, "abA"), oneOf(`[^a]`, "bAé(\n"),
	oneOf(`\(`, "("), oneOf(`\Q(\E`, "("), oneOf(`[](?!b]`, "(b"),
	condition(``, func([]rune, int) bool { return true }),
	condition(`^`, func(_ []rune, at int) bool { return at == 0 }),
	condition(`$`, func(name []rune, at int) bool { return at == len(name) }),
	condition(`(?m:^)`, func(name []rune, at int) bool { return at == 0 || name[at-1] == '\n' }),
	condition(`\Z`, func(name []rune, at int) bool { return at == len(name) || string(name[at:]) == "\n" }),
	condition(`\b`, func(name []rune, at int) bool { return isWordAt(name, at-1) != isWordAt(name, at) }),
}

func generate(r *rand.Rand, depth int) expression {
	if depth == 0 || r.IntN(8) == 0 {
		return atoms[r.IntN(len(atoms))]
	}
	x := generate(r, depth-1)
	switch r.IntN(8) {
	case 0, 1, 2:
		y := generate(r, depth-1)
		return expression{x.text + y.text, func(name []rune, from int) []int {
			return y.after(name, x.ends(name, from))
		}}
	case 3:
		y := generate(r, depth-1)
		return expression{"(" + x.text + "|" + y.text + ")", func(name []rune, from int) []int {
			return append(x.ends(name, from), y.ends(name, from)...)
		}}
	case 4:
		return repeat(x, r.IntN(3), r.IntN(3)-1)
	case 5, 6:
		kind := r.IntN(2)
		return condition("(?"+"=!"[kind:kind+1]+x.text+")", func(name []rune, at int) bool {
			return (len(x.ends(name, at)) > 0) == (kind == 0)
		})
	}
	kind := r.IntN(2)
	return condition("(?<"+"=!"[kind:kind+1]+x.text+")", func(name []rune, at int) bool {
		for from := range at + 1 {
			if slices.Contains(x.ends(name, from), at) {
				return kind == 0
			}
		}
		return kind != 0
	})
}

// repeat matches x from least to least+extra times. A negative extra means no upper limit.
func repeat(x expression, least, extra int) expression {
	text := fmt.Sprintf("(?:%s){%d,%d}", x.text, least, least+extra)
	if extra < 0 {
		text = fmt.Sprintf("(?:%s){%d,}", x.text, least)
	}
	return expression{text, func(name []rune, from int) []int {
		ends := []int{from}
		for range least {
			ends = x.after(name, ends)
		}
		for n := 0; n != extra; n++ {
			more := slices.DeleteFunc(x.after(name, ends), func(at int) bool { return slices.Contains(ends, at) })
			if len(more) == 0 {
				break
			}
			ends = append(ends, more...)
		}
		return ends
	}}
}

func TestMatchesAgreeWithTheReference(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	runes := []rune("aab" + alphabet)
	outcomes := map[bool]int{}
	for range 5000 {
		e := generate(r, 4)
		p := mustCompile(t, e.text)
		for range 10 {
			name := make([]rune, r.IntN(7))
			for i := range name {
				name[i] = runes[r.IntN(len(runes))]
			}
			want := e.matches(name)
			if p.MatchString(string(name)) != want {
				t.Fatalf("%s on %q: want %t", e.text, string(name), want)
			}
			if p.Extended() {
				outcomes[want]++
			}
		}
	}
	if min(outcomes[true], outcomes[false]) < 5000 {
		t.Errorf("too few extended patterns with each outcome: %v", outcomes)
	}
}

// FuzzCompile checks that no input causes a panic, and that a pattern in RE2 syntax keeps its
// meaning when it is translated and when it is placed in an assertion.
func FuzzCompile(f *testing.F) {
	for _, e := range examples {
		f.Add(e.pattern, e.matches[0])
		f.Add(strings.NewReplacer("(?!a)", "", "(?!", "(", "(?=", "(").Replace(e.pattern), e.matches[0])
	}
	f.Fuzz(func(t *testing.T, text, name string) {
		p, err := Compile(text)
		if err != nil {
			if strings.Contains(err.Error(), "internal error") && !strings.Contains(text, "internal error") {
				t.Fatal(err)
			}
			return
		}
		want := p.MatchString(name)
		if _, err := regexp.Compile(text); p.Extended() != (err != nil || p.large) {
			t.Fatalf("%q: extended is %t, but regexp returns %v", text, p.Extended(), err)
		}
		if !p.Extended() {
			if q, err := compileExtended(text, false); err != nil || q.MatchString(name) != want {
				t.Fatalf("%q translated, on %q: want %t; error: %v", text, name, want, err)
			}
		}
		for _, opener := range []string{"(?=", "(?<="} {
			// Wrapping fails at a limit, or if the text ends inside \Q.
			if q, err := Compile(opener + text + ")"); err == nil && q.MatchString(name) != want {
				t.Fatalf("%q in %s), on %q: want %t", text, opener, name, want)
			}
		}
	})
}
