package docs

import (
	"flag"
	"os"
	"strings"
	"testing"
)

// Update makes the tests of generated files rewrite them.
var Update = flag.Bool("update", false, "rewrite generated files")

// CheckGenerated fails the test unless want is what follows the first HTML comment of a page. With
// -update, it rewrites that part instead. The introduction above the comment is edited in the page.
func CheckGenerated(t *testing.T, path, want string) {
	t.Helper()
	const marker = "-->\n"
	page, err := os.ReadFile(path)
	intro, got, found := strings.Cut(string(page), marker)
	if *Update && found {
		got, err = want, os.WriteFile(path, []byte(intro+marker+want), 0o644)
	}
	if err != nil || got != want {
		t.Errorf("%s is out of date (%v); run go generate in this package", path, err)
	}
}
