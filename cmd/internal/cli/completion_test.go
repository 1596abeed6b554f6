//go:build unix

package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// shellDrivers are scripts that print the completions of the command line in $LINE.
var shellDrivers = map[string]string{
	"bash": `source <(warren completion bash)
		COMP_LINE=$LINE COMP_POINT=${#LINE}
		read -ra COMP_WORDS <<< "${LINE//=/ = }"
		[[ $LINE == *' ' ]] && COMP_WORDS+=('')
		COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
		_warren; printf '%s\n' "${COMPREPLY[@]}"`,
	"fish": `warren completion fish | source; complete -C"$LINE"`,
	// zsh completes only in its line editor, which needs a terminal.
	"zsh": `zmodload zsh/zpty; zpty z zsh -fi
		zpty -w z 'autoload compinit; compinit -Du; source <(warren completion zsh)'
		zpty -w z "$LINE"$'\t\C-aecho ${:-COMPLETED} '
		zpty -w z 'exit'
		while zpty -r z line; do [[ $line == *COMPLETED\ warren* ]] && print -r -- $line; done; true`,
}

// The test runs the shells that are installed.
func TestCompletionInShells(t *testing.T) {
	exe, err := os.Executable()
	must(t, err)
	dir := t.TempDir()
	must(t, os.Symlink(exe, filepath.Join(dir, "warren")))
	must(t, os.Mkdir(filepath.Join(dir, "settings"), 0o755))
	must(t, os.WriteFile(filepath.Join(dir, "settings", "node.toml"), nil, 0o644))
	for shell, driver := range shellDrivers {
		if script := warren(t, "", "completion", shell); !strings.Contains(script, "__complete") {
			t.Errorf("the script for %s is %q", shell, script)
		}
		if _, err := exec.LookPath(shell); err != nil || testing.Short() {
			continue
		}
		for line, want := range map[string]string{
			"warren cluster loc":                   "local",
			"warren serve --bind :: --log-l":       "--log-level",
			"warren serve --log-level=de":          "debug",
			"warren serve --config settings/":      "settings/node.toml",
			"warren serve --config=settings/n":     "settings/node.toml",
			"warren cluster local --data-dir sett": "settings",
		} {
			cmd := exec.Command(shell, "-c", driver)
			cmd.Dir = dir
			cmd.Env = []string{asProgram + "=1", "LINE=" + line, "HOME=" + dir, "TERM=dumb", "PATH=" + dir + ":" + os.Getenv("PATH")}
			if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
				t.Errorf("%s completes %q to %q (%v), want %s", shell, line, out, err, want)
			}
		}
	}
}
