package completion

import (
	"strings"
	"testing"

	"github.com/alecthomas/kong"
)

func model() *kong.Node {
	var commands struct {
		Serve struct {
			DataDir string
			Config  string `placeholder:"FILE" short:"c"`
			Level   string `values:"debug,info"`
			TLS     bool   `name:"tls" negatable:""`
			Secret  string `hidden:""`
		} `cmd:"" help:"Run a node. It runs until it is stopped."`
		Set struct {
			Kind  string   `arg:"" enum:"queue,user"`
			Files []string `arg:"" name:"file"`
		} `cmd:""`
		Backup struct {
			Create struct {
				To string `placeholder:"FILE|-"`
			} `cmd:"" default:"withargs" hidden:""`
			Verify struct{} `cmd:""`
		} `cmd:""`
		Secret struct{} `cmd:"" hidden:""`
	}
	return kong.Must(&commands).Model.Node
}

func TestComplete(t *testing.T) {
	root := model()
	for line, want := range map[string]string{
		"":                       "words serve set backup",
		"se":                     "words serve set",
		"unknown ":               "words",
		"serve -":                "words --help --data-dir --config --level --tls --no-tls",
		"serve --tls --l":        "words --level",
		"serve --level ":         "words debug info",
		"serve --level=d":        "words debug",
		"serve --level=info --d": "words --data-dir",
		"serve --config --level": "file",
		"serve -c ":              "file",
		"serve --data-dir=":      "directory",
		"serve --unknown=":       "words",
		"serve -- --l":           "words",
		"set ":                   "words queue user",
		"set --help queue ":      "file",
		"set queue - a ":         "file",
		"backup ":                "words verify",
		"backup --to ":           "file",
		"backup verify --":       "words --help",
	} {
		r := Complete(root, strings.Split(line, " "))
		got := string(r.Kind)
		for _, c := range r.Candidates {
			got += " " + c.Word
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
	if got := Complete(root, []string{"se"}).String(); got != "words\nserve\tRun a node\nset\n" {
		t.Errorf("the scripts would read %q", got)
	}
}

func FuzzComplete(f *testing.F) {
	root := model()
	f.Add("serve --level=d")
	f.Add("set queue -- - ")
	f.Fuzz(func(t *testing.T, line string) {
		r := Complete(root, strings.Split(line, " "))
		if got := strings.Count(r.String(), "\n"); got != 1+len(r.Candidates) {
			t.Errorf("%q: %d lines for %d candidates", line, got, len(r.Candidates))
		}
	})
}
