package pattern

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"
	"testing"
)

// costly lists patterns whose case the parser takes seconds to fold.
var costly = []string{
	"(?i)" + strings.Repeat(`[\x{42}-\x{1E942}]`, 50),
	"(?i)" + strings.Repeat("[Ā-\U0001E921]", 113),
	"(?i:[^" + strings.Repeat("B-\U0001E942", 168) + "])",
	"(?i)[" + strings.Repeat("B-\U0001E942", 168) + "](?=a)",
	"(?i)(?=[" + strings.Repeat("B-\U0001E942", 168) + "])",
	"(?i)[" + strings.Repeat("B-\U0001E942", 168),
}

func TestParserFoldsNoWideRange(t *testing.T) {
	unfolded := regexp.MustCompile(`\(\?-i:\[.*?\]\)|\(\?-i\).*`)
	for _, text := range costly {
		source, _, _ := translate(text, false)
		source = prefold(source)
		if p, err := Compile(text); err == nil && !p.Extended() {
			source = p.plain.String()
		}
		if rest := strings.ToLower(unfolded.ReplaceAllString(source, "")); strings.Contains(rest, "1e9") ||
			strings.ContainsFunc(rest, func(r rune) bool { return r > 0xFFFF }) {
			t.Errorf("the parser folds %.40s", rest)
		}
	}
}

// FuzzPrefold builds patterns from parts, and compares their trees, programs and errors.
func FuzzPrefold(f *testing.F) {
	parts := []string{"(?i)", "[", "]", "[^", "k-ӿ", "Ā-ⰰ", "]-ӿ", `\x00-\x{10FFFF}`, `\v-\x{10FFFF}`, `\x00-\t`,
		"(?-i)", "(?i:", "(", ")", "|", "*", "{2}", "a", "K", "-", "^", ":", "[:", ":]", "[:alpha:]", `\pL`, `\P{Lu}`, `\W`,
		`\Q`, `\E`, `\`, `\x`, `\p{`, "}", "(?", "(?P<n>", ".", "(?s)", "\xff", `\x00-ӽ`, `Ԁ-\x{10FFFF}`, "Ӿ", `\1`, `\12`}
	for _, seed := range [][]byte{
		{0, 1, 4, 2}, {0, 3, 6, 5, 25, 2, 15}, {11, 1, 5, 2, 13, 1, 5, 2}, {0, 1, 5, 2, 17, 14, 10, 1, 5, 2, 18},
		{0, 1, 7, 2, 17, 14, 37, 36, 18}, {0, 1, 8, 9, 2}, {0, 17, 3, 39, 40, 2, 15}, {1, 22, 2, 0, 1, 4, 23},
		{0, 28, 1, 4, 2}, {0, 1, 4}, {0, 12, 1, 4, 2}, {0, 32, 1, 4, 2, 33}, {0, 38, 1, 4, 2}, {0, 3, 20, 4, 2},
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, choices []byte) {
		var text string
		for _, c := range choices[:min(len(choices), 24)] {
			text += parts[int(c)%len(parts)]
		}
		source := prefold(text)
		want, wantErr := syntax.Parse(text, syntax.Perl)
		got, err := syntax.Parse(source, syntax.Perl)
		if e, ok := errors.AsType[*syntax.Error](err); ok && e.Expr == source {
			e.Expr = text // as explain does
		}
		if err != nil || wantErr != nil {
			if err == nil || wantErr == nil || err.Error() != wantErr.Error() {
				t.Fatalf("%q: got error %v, want %v", text, err, wantErr)
			}
			return
		}
		program, _ := syntax.Compile(got.Simplify())
		wantProgram, _ := syntax.Compile(want.Simplify())
		if !got.Equal(want) || program.String() != wantProgram.String() {
			t.Fatalf("%q: got %v, want %v", text, got, want)
		}
	})
}

func BenchmarkCompileCostly(b *testing.B) {
	for _, text := range costly {
		b.Run("", func(b *testing.B) {
			for b.Loop() {
				_, _ = Compile(text)
			}
		})
	}
}
