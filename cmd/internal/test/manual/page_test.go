//go:build manual && linux

package manual

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const repository = "../../../../"

// page is the Markdown of a page, or of one of its sections.
type page struct {
	t    *testing.T
	text string
}

func readPage(t *testing.T, name string) page { return page{t, readFile(t, repository+name)} }

func (p page) section(title string) page {
	p.t.Helper()
	_, text, found := strings.Cut(p.text, "\n## "+title+"\n")
	if !found {
		p.t.Fatalf("the page has no section %q", title)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	return page{p.t, text}
}

// code returns the concatenated code blocks in one language.
func (p page) code(language string) string {
	p.t.Helper()
	var code strings.Builder
	for _, block := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllStringSubmatch(p.text, -1) {
		code.WriteString(block[1])
	}
	if code.Len() == 0 {
		p.t.Fatalf("no %s block in:\n%s", language, p.text)
	}
	return code.String()
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	check(t, err)
	return string(text)
}

var check = proctest.Must

func requireText(t *testing.T, output string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(output, want) {
			t.Fatalf("want %q in:\n%s", want, output)
		}
	}
}
