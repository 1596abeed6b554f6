package cli

import (
	"fmt"

	"github.com/warrenmq/warren/broker/server"
)

type version struct{}

// Run prints the version.
func (version) Run(std Streams) error {
	_, err := fmt.Fprintln(std.Out, "warren", server.Version())
	return err
}
