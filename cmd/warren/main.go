// Command warren is the Warren broker and its command-line tools in one binary.
package main

import (
	"os"

	"github.com/warrenmq/warren/cmd/internal/cli"
)

func main() {
	os.Exit(cli.MainAs(os.Args[0], os.Args[1:], cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}))
}
