package completion

import (
	"embed"
	"fmt"
)

//go:embed scripts
var scripts embed.FS

// Script returns the completion script for bash, zsh or fish.
func Script(shell string) ([]byte, error) {
	script, err := scripts.ReadFile("scripts/warren." + shell)
	if err != nil {
		return nil, fmt.Errorf("no completion script for %q; use bash, zsh or fish", shell)
	}
	return script, nil
}
