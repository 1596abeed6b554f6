package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDataDirUnderSystemd(t *testing.T) {
	for name, c := range map[string]struct {
		used            string // directories that hold a node's data
		file, env, flag string
		want, problem   string
	}{
		"first start":                  {want: "state"},
		"restart":                      {used: "state", want: "state"},
		"second state directory":       {used: "second", want: "second"},
		"file on first start":          {file: "disk", want: "disk"},
		"file on restart":              {used: "disk", file: "disk", want: "disk"},
		"file names the same":          {used: "state", file: "second/../state/", want: "second/../state/"},
		"file that was overridden":     {used: "state", file: "disk", problem: "this node's data is in"},
		"file with outdated data":      {used: "state disk", file: "disk", problem: "both disk and"},
		"variable":                     {used: "state", file: "disk", env: "other", want: "other"},
		"flag":                         {used: "state", file: "disk", flag: "other", want: "other"},
		"data in the previous default": {used: "warren-data", want: "./warren-data"},
		"data in both defaults":        {used: "warren-data state", problem: "both ./warren-data and"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			t.Setenv(stateVariable, "state"+string(os.PathListSeparator)+"second")
			for _, dir := range []string{"state", "second", "disk", "warren-data"} {
				err := os.Mkdir(dir, 0o700)
				if err == nil && strings.Contains(c.used, dir) {
					err = os.WriteFile(filepath.Join(dir, "identity"), nil, 0o600)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			var args []string
			if c.file != "" {
				args = append(args, "--config", write(t, "w.toml", "data-dir = '"+c.file+"'"))
			}
			if c.env != "" {
				t.Setenv("WARREN_DATA_DIR", c.env)
			}
			if c.flag != "" {
				args = append(args, "--data-dir", c.flag)
			}
			s := parse(t, args...)
			problems := strings.Join(s.Problems(), "\n")
			if !strings.Contains(problems, c.problem) || c.problem == "" && (problems != "" || s.DataDir != c.want) {
				t.Errorf("got %q with problems %q, want %q with %q", s.DataDir, problems, c.want, c.problem)
			}
		})
	}
}

func TestAnonymousDefaultYieldsToTheSettingsFile(t *testing.T) {
	t.Setenv("WARREN_ANONYMOUS_DEFAULT", "None")
	for content, want := range map[string]string{"node-id = 'a'": "none", "anonymous = 'loopback'": "loopback"} {
		s := parse(t, "--config", write(t, "w.toml", content))
		if problems, got := s.Problems(), s.Config(nil, "").Broker.Anonymous; len(problems) > 0 || got != want {
			t.Errorf("%s: got %q with problems %q, want %q", content, got, problems, want)
		}
	}
	if problems := parse(t, "--anonymous-default", "some").Problems(); len(problems) != 1 {
		t.Errorf("got problems %q, want one", problems)
	}
}

func TestServiceSettingsImplyItsDataDir(t *testing.T) {
	packaged, other := write(t, "warren.toml", "anonymous = 'none'"), write(t, "warren.toml", "anonymous = 'none'")
	for want, args := range map[string][]string{serviceDataDir: {"--config", packaged}, "./warren-data": {"--config", other},
		"chosen": {"--config", packaged, "--data-dir", "chosen"}} {
		s := parse(t, args...)
		s.assumeService(packaged)
		if s.DataDir != want {
			t.Errorf("%q: got %q, want %q", args, s.DataDir, want)
		}
	}
}
