package cli

import (
	"io"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/cli/completion"
)

type completionCommand struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"The shell: bash, zsh or fish."`
}

// Help tells how to load the scripts.
func (*completionCommand) Help() string {
	return `Add the line for your shell to its startup file:

    source <(warren completion bash)   # ~/.bashrc
    source <(warren completion zsh)    # ~/.zshrc, after compinit
    warren completion fish | source    # ~/.config/fish/config.fish`
}

// Run prints the shell's script.
func (c *completionCommand) Run(std Streams) error {
	script, err := completion.Script(c.Shell)
	if err == nil {
		_, err = std.Out.Write(script)
	}
	return err
}

// completeWords is the hidden command that the completion scripts call.
type completeWords struct {
	Words []string `arg:"" optional:"" sep:"none" binary:""`
}

// Run prints the candidates for the last word.
func (c *completeWords) Run(command *kong.Context, std Streams) error {
	_, err := io.WriteString(std.Out, completion.Complete(command.Model.Node, c.Words).String())
	return err
}
