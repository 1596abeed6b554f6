package api

import (
	"flag"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite added.txt")

func TestReleasedAPI(t *testing.T) {
	current, released := describe(publicPackages(t)), readLines(t, "released.txt")
	for _, line := range without(released, current) {
		t.Errorf("released, but removed or changed: %s", line)
	}
	added := without(current, released)
	for _, line := range added {
		if pkg, member, _ := strings.Cut(line, ","); !internal(pkg) && strings.Contains(member, "/internal/") {
			t.Errorf("a new signature mentions an internal type: %s", line)
		}
	}
	for _, pkg := range newPublicPackages(current, released) {
		t.Errorf("%s is a new public package; move it below an internal directory", pkg)
	}
	if *update && !t.Failed() {
		if err := os.WriteFile("added.txt", []byte(strings.Join(append(added, ""), "\n")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	listed := readLines(t, "added.txt")
	for _, line := range without(added, listed) {
		t.Errorf("not in added.txt; unexport it, or run with -update if users need it: %s", line)
	}
	for _, line := range without(listed, added) {
		t.Errorf("in added.txt, but not an addition; run with -update: %s", line)
	}
}

// newPublicPackages returns the importable packages that have lines in current but none in released.
func newPublicPackages(current, released []string) []string {
	packagesOf := func(lines []string) (names []string) {
		for _, line := range lines {
			if name, _, _ := strings.Cut(strings.TrimPrefix(line, "pkg "), ","); !internal(name) {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		return slices.Compact(names)
	}
	return without(packagesOf(current), packagesOf(released))
}

func TestNewPublicPackagesAreFound(t *testing.T) {
	current := []string{"pkg a, func F()", "pkg a, func G()", "pkg a/b, func F()", "pkg a/b, func G()",
		"pkg a/internal/c, type T struct"}
	if got, want := newPublicPackages(current, current[:1]), []string{"a/b"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestChanges(t *testing.T) {
	const (
		queue    = "type Queue struct{ Length int }; func (*Queue) Purge(limit int) error { return nil };"
		others   = "type Sink interface{ Put(*Queue) }; func Stats() inner.Report; const Max = 8;"
		report   = "type Report struct{ Rate int };"
		released = queue + others + "|" + report
	)
	edit := func(old, new string) string { return strings.Replace(released, old, new, 1) }
	for name, c := range map[string]struct{ source, broken string }{
		"removed method":      {edit("Purge", "purge"), "method (*Queue) Purge(int) (error)"},
		"changed field type":  {edit("Length int", "Length uint"), "type Queue struct, Length int"},
		"grown interface":     {edit("Put(*Queue)", "Put(*Queue); Close()"), "type Sink interface { Put }"},
		"sealed interface":    {edit("Put(*Queue)", "Put(*Queue); close()"), "type Sink interface { Put }"},
		"lost comparability":  {edit("Length int", "Length int; ids []int"), "type Queue struct, comparable"},
		"changed constant":    {edit("8", "9"), "const Max untyped int = 8"},
		"changed inner field": {edit("Rate int", "Rate float64"), "type Report struct, Rate int"},
		"added field":         {edit("Length int", "Length, Bytes int"), ""},
		"renamed parameter":   {edit("limit", "count"), ""},
		"moved behind alias":  {"type Queue = inner.Queue;" + others + "|" + report + queue, ""},
	} {
		var broken []string
		for _, line := range without(describeSource(t, released), describeSource(t, c.source)) {
			_, member, _ := strings.Cut(line, ", ")
			broken = append(broken, member)
		}
		if got := strings.Join(broken, "; "); got != c.broken {
			t.Errorf("%s: the broken lines are %q, want %q", name, got, c.broken)
		}
	}
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// describeSource describes the declarations of a public package, which "|" separates from those of
// the internal package that it imports.
func describeSource(t *testing.T, source string) []string {
	t.Helper()
	outer, inner, _ := strings.Cut(source, "|")
	var last *types.Package
	for _, p := range [][2]string{
		{"outer/internal/inner", "package inner;" + inner},
		{"outer", `package outer; import "inner";` + outer},
	} {
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, p[0], p[1], 0)
		if err != nil {
			t.Fatal(err)
		}
		config := types.Config{
			IgnoreFuncBodies: true,
			Importer:         importerFunc(func(string) (*types.Package, error) { return last, nil }),
		}
		if last, err = config.Check(module+p[0], files, []*ast.File{file}, nil); err != nil {
			t.Fatal(err)
		}
	}
	return describe([]*types.Package{last})
}

// compiledPackages returns the archives of the packages outside cmd for linux/amd64, by import path.
func compiledPackages(t *testing.T) map[string]string {
	t.Helper()
	args := []string{"list", "-export", "-f", `{{if ne .Name "main"}}{{.ImportPath}} {{.Export}}{{end}}`}
	for _, dir := range []string{"broker", "client", "cluster", "fsm", "protocol"} {
		args = append(args, module+dir+"/...")
		// go test does not see what go list reads. Listing the directories here makes a change to any
		// of their files invalidate a cached result.
		if err := filepath.WalkDir("../../../../"+dir, func(_ string, _ fs.DirEntry, err error) error { return err }); err != nil {
			t.Fatal(err)
		}
	}
	list := exec.Command("go", args...)
	list.Env, list.Stderr = append(os.Environ(), "GOOS=linux", "GOARCH=amd64"), os.Stderr
	output, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(output)) {
		if name, file, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
			files[name] = file
		}
	}
	return files
}

// publicPackages loads the packages that other modules can import.
func publicPackages(t *testing.T) []*types.Package {
	t.Helper()
	files := compiledPackages(t)
	loader := importer.ForCompiler(token.NewFileSet(), "gc", func(name string) (io.ReadCloser, error) {
		return os.Open(files[name])
	})
	var packages []*types.Package
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if internal(name) {
			continue
		}
		p, err := loader.Import(name)
		if err != nil {
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
	return packages
}

func readLines(t *testing.T, name string) []string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return slices.Sorted(strings.FieldsFuncSeq(string(text), func(r rune) bool { return r == '\n' || r == '\r' }))
}

// without returns the lines that are not in the sorted list others.
func without(lines, others []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		_, found := slices.BinarySearch(others, line)
		return found
	})
}
