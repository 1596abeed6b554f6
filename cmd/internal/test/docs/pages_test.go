package docs

import (
	"bytes"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var repository = os.DirFS("../../../..")

// sourceDirs are the top-level directories that hold tracked files.
var sourceDirs = []string{".ci", "broker", "client", "cluster", "cmd", "deploy", "docs", "fsm", "protocol"}

// readFiles returns the contents, by path, of the repository's files with one of the extensions.
// Without extensions, it returns all text files.
func readFiles(t *testing.T, extensions ...string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if entry.IsDir() {
			if top, _, _ := strings.Cut(name, "/"); !slices.Contains(sourceDirs, top) || entry.Name() == "node_modules" {
				return fs.SkipDir
			}
			return nil
		}
		if len(extensions) == 0 && entry.Type().IsRegular() || slices.Contains(extensions, path.Ext(name)) {
			text, err := fs.ReadFile(repository, name)
			if !bytes.Contains(text, []byte{0}) {
				files[name] = string(text)
			}
			return err
		}
		return nil
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d files: %v", len(files), err)
	}
	return files
}

// codeBlock matches a fenced block and captures its language and contents.
var codeBlock = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")

// commands returns the lines of a page's code blocks in one language, joining continuation lines.
func commands(page, language string) []string {
	var lines []string
	for _, block := range codeBlock.FindAllStringSubmatch(page, -1) {
		if block[1] != language {
			continue
		}
		for line := range strings.Lines(strings.ReplaceAll(block[2], "\\\n", "")) {
			if line = strings.TrimSpace(line); line != "" {
				lines = append(lines, strings.Replace(line, "go run ./cmd/warren", "warren", 1))
			}
		}
	}
	return lines
}
