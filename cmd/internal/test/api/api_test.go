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
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite api.txt")

// documented lists the packages that are API as a whole.
var documented = []string{"broker/brokertest", "broker/server", "client"}

// partlyDocumented maps the types of a node's implementation to the fields that
// docs/start/embedding.md names. The other members of the implementation's structs and interfaces
// are not API, even if a documented package mentions their type.
var partlyDocumented = map[string][]string{
	"broker.Config":  {"Anonymous", "DefaultPassword"},
	"cluster.Config": {"BootstrapExpect", "DataDir", "GossipAddr", "RaftAddr"},
}

func TestDocumentedAPI(t *testing.T) {
	current := describe(documentedPackages(t))
	if *update {
		if err := os.WriteFile("api.txt", []byte(strings.Join(current, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	listed := readLines(t, "api.txt")
	for _, line := range without(listed, current) {
		t.Errorf("removed or changed; restore it, or run with -update if no release documents it: %s", line)
	}
	for _, line := range without(current, listed) {
		t.Errorf("not in api.txt; unexport it, or run with -update if users need it: %s", line)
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

func documentedPackages(t *testing.T) []*types.Package {
	t.Helper()
	files := compiledPackages(t)
	loader := importer.ForCompiler(token.NewFileSet(), "gc", func(name string) (io.ReadCloser, error) {
		return os.Open(files[name])
	})
	load := func(name string) *types.Package {
		p, err := loader.Import(module + name)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	load("cluster") // for its constants, which the archive of an importing package omits
	var packages []*types.Package
	for _, name := range documented {
		packages = append(packages, load(name))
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
