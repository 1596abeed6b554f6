package pattern

import (
	"strings"
	"sync"
	"testing"
)

func mustCompile(t testing.TB, text string) *Pattern {
	t.Helper()
	p, err := Compile(text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

type names = []string

var examples = []struct {
	pattern        string
	matches, other names
}{
	{`^(?!amq\.).*`, names{"", "orders", "amq", "x.amq.y"}, names{"amq.", "amq.gen-1"}},
	{`^(?!(amq\.)|(.*_fanout_)|(reply_)).*`, names{"orders"}, names{"reply_1", "nova_fanout_2", "amq.x"}},
	{`(?!amq\.).*`, names{"amq.x"}, nil},
	{`^((?!dlq).)*$`, names{"", "dl.q"}, names{"dlq", "a.dlq.b"}},
	{`^(?=.*a)(?=.*b)`, names{"ab", "bxa"}, names{"aa", "b"}},
	{`(?<!\.dlq)$`, names{"", "a.dlq.b"}, names{"a.dlq"}},
	{`(?<=^a+|bc)d`, names{"aaad", "xbcd"}, names{"xad", "cbd"}},
	{`^(?=a(?!b(?<=ab)))`, names{"a", "ac"}, names{"ab", "c"}},
	{`(?<=a(?=bc))b`, names{"abc"}, names{"abd"}},
	{`^(?:(?!b)\w){2,3}$`, names{"ac", "acd"}, names{"a", "ab", "acde"}},
	{`^(?=a)*(?=b)+(?=c){0}`, names{"b"}, names{"a", "c"}},
	{`a(?=)`, names{"a"}, names{""}},
	{`a(?!)|b`, names{"b"}, names{"a"}},
	{`(?=\bab\b)`, names{"ab", "x ab."}, names{"xab", "abx"}},
	{`^(?![^\x00-\x{10FFFF}])a`, names{"a"}, names{"b"}},

	// Flags reach into an assertion, and end with it.
	{`(?i)^(?!amq\.)`, names{"x"}, names{"AMQ.x"}},
	{`^(?=(?i)a)a`, names{"a"}, names{"A"}},
	{`(?i)^(?=k)`, names{"K", "\u212a"}, names{"x"}},
	{`^(?!.*x)`, names{"\nx"}, names{"ax"}},
	{`(?s)^(?!.*x)`, names{"\n"}, names{"\nx"}},
	{`(?m)(?<=^a)(?=b$)`, names{"x\nab\ny"}, names{"xab"}},

	// Characters are code points.
	{`^(?=é.$)`, names{"é世", "é\xff"}, names{"é世界"}},
	{`(?<=\p{Han})(?!\PL)`, names{"世a"}, names{"世1", "aa"}},

	// Escapes, quotations and classes hide what looks like an assertion.
	{`^(?=.)\(?!a`, names{"(!a", "!a"}, names{"b"}},
	{`^\\(?!a)`, names{`\b`}, names{`\a`}},
	{`^\Q(?!\1\E(?!a)`, names{`(?!\1b`}, names{`(?!\1a`}},
	{`^(?!a)\Q(?=`, names{"(?="}, names{"b"}},
	{`^[(?!](?!a)`, names{"!b", "?"}, names{"!a", `\`}},
	{`^[](?=](?!a)`, names{"]", "="}, names{"]a", "Q"}},
	{`^[^](?=](?!a)`, names{"Q"}, names{"]", "="}},
	{`^[\](?=](?!a)`, names{"]", "="}, names{"Q"}},
	{`^[[:digit:](?=](?!a)`, names{"1", "="}, names{"1a", "Q"}},
	{`^[+-[:digit:](?!a)`, names{"A", "d"}, names{"Aa"}},
	{`^[!-\x23-[:digit:](?=](?!a)`, names{"1", "="}, names{"Q"}},
	{`^(?=\101)`, names{"A"}, names{"B"}},

	// Other PCRE spellings.
	{`a\Z`, names{"a", "a\n"}, names{"a\n\n", "ab"}},
	{`^a(?#one ( [ \)b(?#two)*$`, names{"a", "abb"}, names{"abab"}},
	{`^a{1(?#)}$`, names{"a{1}"}, names{"a"}},
	{`^(?'x'a)(?<y>b)(?P<z>c)(?|d|e)(?!f)`, names{"abce"}, names{"abcdf"}},
}

func TestExamples(t *testing.T) {
	for _, e := range examples {
		p := mustCompile(t, e.pattern)
		if !p.Extended() {
			t.Errorf("%s is not reported as extended", e.pattern)
		}
		for i, name := range append(e.matches[:len(e.matches):len(e.matches)], e.other...) {
			if want := i < len(e.matches); p.MatchString(name) != want {
				t.Errorf("%s on %q: want %t", e.pattern, name, want)
			}
		}
	}
}

func TestRE2PatternsAreNotExtended(t *testing.T) {
	for _, text := range []string{``, `.*`, `\(?!a`, `[(?=]`, `\Q(?!\E`, `(?<name>a)`, `\12`, `a{998}`} {
		if mustCompile(t, text).Extended() {
			t.Errorf("%s is reported as extended", text)
		}
	}
}

func TestRefusals(t *testing.T) {
	for want, patterns := range map[string][]string{
		"back-reference":             {`(a)\1`, `(a)\g{1}`, `(?<n>a)\k<n>`, `(?P<n>a)(?P=n)`, `(?!(a)\1)`},
		"atomic group":               {`(?>a)`},
		"possessive quantifier":      {`a*+`, `a++`, `(?=a?+)`, `a{2,3}+`},
		"recursion":                  {`a(?R)?`, `(a)(?1)`, `(a)(?-1)`, `(?&n)`, `(?P>n)`, `\g<1>`},
		"conditional":                {`(a)?(?(1)b|c)`, `(?(?=a)a|b)`},
		"control verb `(*UTF8`":      {`(*UTF8)a`},
		"free-spacing flag":          {`(?x)a b`, `(?ix:a)`},
		"quantifier after a comment": {`a+(?#)?`, `a+(?#)+`},
		"missing closing ): `(?!a`":  {`(?!a`},
		"unexpected ): `(?!a))`":     {`(?!a))`},
		"missing closing ]":          {`(?!a)[`, `(?![a)`, `(?!a)[]`},
		"missing argument":           {`(?=?i)`, `(?!*)`},
		"invalid escape":             {`(?!a)\K`, `(?!a)[\Z]`},
		"trailing backslash":         {`(?!a)\`},
		"unsupported Perl syntax":    {`(?#a`, `(?`},
		"invalid UTF-8":              {"(?!\xff)"},
		"longer than 40000":          {strings.Repeat("a", MaxLargeSize+1)},
		"Unicode classes":            {`\pL{999}`, `[a\PL]{999}`},
		"ranges outside ASCII":       {`(?i)[a-é]{999}`, `(?si:[a-\x{1000}]{999})`},
		"an unclosed [:":             {`[a[:b]{999}`},
		"16 levels of groups":        {strings.Repeat("(", 17) + "a{999}" + strings.Repeat(")", 17)},
		"more than 32 assertions": {strings.Repeat("(?=a)", MaxAssertions+1),
			strings.Repeat("(?=", MaxAssertions+1) + strings.Repeat(")", MaxAssertions+1)},
		"more than 40000 instructions": {strings.Repeat(`a{999}`, 41), strings.Repeat(`(?=a{999})b{999}`, 21),
			"(" + strings.Repeat("a", 1000) + "){1000}"},
	} {
		for _, text := range patterns {
			if _, err := Compile(text); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got error %v, want %q", text, err, want)
			}
		}
	}
}

func TestEveryAssertionUpToTheLimitCounts(t *testing.T) {
	const excluded = "abcdefghijklmnopqrstuvwxyz0123456789"
	text := "^"
	for _, r := range excluded[:MaxAssertions] {
		text += "(?!" + string(r) + ")"
	}
	p := mustCompile(t, text)
	for i, r := range excluded {
		if want := i >= MaxAssertions; p.MatchString(string(r)) != want {
			t.Errorf("%c: want %t", r, want)
		}
	}
}

// A backtracking matcher would not finish this test.
func TestNestedRepetitionsOnALongName(t *testing.T) {
	p := mustCompile(t, `^(?:(?!(a+)+b)(?<!b(a*)*)a+)+$`)
	name := strings.Repeat("a", 4*maxPooledBytes)
	if !p.MatchString(name) || p.MatchString(name+"b") {
		t.Error("wrong result")
	}
}

func TestConcurrentMatches(t *testing.T) {
	p := mustCompile(t, `^(?!.*x$)`)
	var wg sync.WaitGroup
	for g := range 4 {
		wg.Go(func() {
			for n := range 200 {
				name := strings.Repeat("a", n+g)
				if !p.MatchString(name) || p.MatchString(name+"x") {
					t.Errorf("wrong result at length %d", len(name))
				}
			}
		})
	}
	wg.Wait()
}

// BenchmarkMatch measures usual patterns, and the costliest ones on a name of the maximum length.
func BenchmarkMatch(b *testing.B) {
	longest := strings.Repeat("a", 255)
	for _, c := range []struct{ title, pattern, name string }{
		{"usual/plain", `^orders\.`, "orders.europe.created"},
		{"usual/prefix", `^(?!amq\.).*`, "orders.europe.created"},
		{"usual/alternatives", `^(?!(amq\.)|(.*_fanout_)|(reply_)).*`, "orders.europe.created"},
		{"worst/plain", `(?:\pL?){498}\d`, longest},
		{"worst/ahead", `(?=\d(?:\pL?){495})`, longest},
		{"worst/behind", `(?<=(?:\pL?){495}\d)`, longest},
		{"worst/many", strings.Repeat(`(?=(?:\pL?){13})`, MaxAssertions) + `\d`, longest},
	} {
		b.Run(c.title, func(b *testing.B) {
			p := mustCompile(b, c.pattern)
			b.ReportAllocs()
			for b.Loop() {
				p.MatchString(c.name)
			}
		})
	}
}
