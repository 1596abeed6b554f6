package cli

import (
	"fmt"
	"io"

	"github.com/warrenmq/warren/cmd/internal/host/pki"
)

const copyToNodes = "Copy each node's files to its --tls-dir, one node at a time. No restart is needed."

type tlsRotate struct {
	Trust rotateTrust `cmd:"" help:"Stage 1: create new CAs and a new gossip key, and accept them besides the old ones."`
	Use   rotateUse   `cmd:"" help:"Stage 2: reissue all certificates from the new CAs, and encrypt gossip with the new key."`
	Drop  rotateDrop  `cmd:"" help:"Stage 3: stop accepting the old CAs and the old gossip key, and delete them."`
}

type rotateTrust struct {
	authorityFlags
	KeepClientCA bool `name:"keep-client-ca" help:"Replace only the cluster CA and the gossip key, so that clients need no new files."`
}

// Run performs the first stage.
func (c *rotateTrust) Run(std Streams) error {
	a, err := pki.Open(c.Dir)
	if err != nil {
		return err
	}
	if err := a.TrustNew(c.KeepClientCA); err != nil {
		return err
	}
	steps := []string{copyToNodes}
	if a.ReplacesClientCA() {
		steps = append(steps, fmt.Sprintf("Give the new %s to every client.", a.CAFile()))
	}
	return printStage(std.Out, a, append(steps, "Then run: warren tls rotate use --dir "+c.Dir))
}

type rotateUse struct{ issueFlags }

// Run performs the second stage.
func (c *rotateUse) Run(std Streams) error {
	a, err := c.open()
	if err != nil {
		return err
	}
	if err := a.UseNew(); err != nil {
		return err
	}
	clients, err := a.ClientDirs()
	if err != nil {
		return err
	}
	steps := []string{copyToNodes}
	if a.ReplacesClientCA() {
		for _, dir := range clients {
			steps = append(steps, fmt.Sprintf("Give the new files in %s to that user.", dir))
		}
	}
	return printStage(std.Out, a, append(steps, "Then run: warren tls rotate drop --dir "+c.Dir))
}

type rotateDrop struct{ authorityFlags }

// Run performs the last stage.
func (c *rotateDrop) Run(std Streams) error {
	a, err := pki.Open(c.Dir)
	if err != nil {
		return err
	}
	replaced := a.ReplacesClientCA()
	if err := a.DropOld(); err != nil {
		return err
	}
	steps := []string{copyToNodes + " AMQP clients stay connected, unless they connected to a follower " +
		"below feature level 5."}
	if replaced {
		steps = append(steps, fmt.Sprintf("Give the new %s to every client.", a.CAFile()))
	}
	return printStage(std.Out, a, steps)
}

func printStage(w io.Writer, a *pki.Authority, steps []string) error {
	nodes, err := a.NodeDirs()
	if err != nil {
		return err
	}
	for _, dir := range nodes {
		if err := printLine(w, "updated %s", dir); err != nil {
			return err
		}
	}
	return printSteps(w, steps...)
}
