package cli

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/host/pki"
)

const day = 24 * time.Hour

// tlsCommand manages certificates and gossip keys in a local directory. It contacts no node.
type tlsCommand struct {
	Init   tlsInit   `cmd:"" help:"Create the CAs, a gossip key, and one directory per node for --tls-dir."`
	Node   tlsNode   `cmd:"" help:"Create the directory for a new node, or renew a node's certificates."`
	Client tlsClient `cmd:"" help:"Create or renew a certificate with which a user logs in (SASL EXTERNAL)."`
	Rotate tlsRotate `cmd:"" help:"Replace the CAs and the gossip key in three stages, without restarts."`
}

// authorityFlags selects the directory that holds a cluster's CAs.
type authorityFlags struct {
	Dir string `nonempty:"" default:"warren-tls" help:"Directory with the CAs and one subdirectory per node."`
}

// issueFlags are the flags of the commands that issue certificates.
type issueFlags struct {
	authorityFlags
	Days int `default:"730" help:"Days for which new certificates are valid, at most 3650. None outlasts its CA."`
}

func (f *issueFlags) lifetime() (time.Duration, error) {
	if limit := int(pki.CALifetime / day); f.Days < 1 || f.Days > limit {
		return 0, usageErrorf("--days: %d is not between 1 and %d", f.Days, limit)
	}
	return time.Duration(f.Days) * day, nil
}

func (f *issueFlags) open() (*pki.Authority, error) {
	lifetime, err := f.lifetime()
	if err != nil {
		return nil, err
	}
	a, err := pki.Open(f.Dir)
	if err != nil {
		return nil, err
	}
	a.Lifetime = lifetime
	return a, nil
}

type tlsInit struct {
	issueFlags
	Shared []string `sep:"," placeholder:"HOST" help:"Comma-separated hosts that every node's certificate covers, such as the name of a load balancer."`
	Nodes  []string `arg:"" optional:"" sep:"none" name:"node" help:"NAME or NAME=HOST,HOST with the DNS names and IP addresses that clients dial. The name and loopback are always covered. Default: n1 n2 n3."`
}

// Run creates the directory and prints the next steps.
func (c *tlsInit) Run(std Streams) error {
	lifetime, err := c.lifetime()
	if err != nil {
		return err
	}
	if len(c.Nodes) == 0 {
		c.Nodes = []string{"n1", "n2", "n3"}
	}
	nodes, err := parseNodes(c.Nodes)
	if err != nil {
		return err
	}
	a, err := pki.Init(c.Dir, nodes, pki.Options{Shared: c.Shared, Lifetime: lifetime})
	if err != nil {
		return err
	}
	if err := printNodes(std.Out, a, nodes); err != nil {
		return err
	}
	return printSteps(std.Out,
		"Copy each node's directory to that node, owned by the user that runs Warren.",
		"Start each node with --tls-dir set to its directory. A cluster that already runs needs three rolling "+
			"restarts, with --cluster-tls accept, then prefer, then require. Add --client-tls allow until its "+
			"clients use TLS.",
		fmt.Sprintf("Give %s to clients.", a.CAFile()),
		fmt.Sprintf("Keep %s private and off the nodes. It is needed to add nodes and renew certificates.", a.SecretsDir()))
}

type tlsNode struct {
	issueFlags
	Nodes []string `arg:"" sep:"none" name:"node" help:"NAME or NAME=HOST,HOST with the DNS names and IP addresses that clients dial. Without hosts, an existing node keeps those it has."`
}

// Run issues the nodes' certificates.
func (c *tlsNode) Run(std Streams) error {
	nodes, err := parseNodes(c.Nodes)
	if err != nil {
		return err
	}
	a, err := c.open()
	if err != nil {
		return err
	}
	if err := a.IssueNodes(nodes...); err != nil {
		return err
	}
	if err := printNodes(std.Out, a, nodes); err != nil {
		return err
	}
	return printSteps(std.Out, "Copy each directory's files to that node's --tls-dir. A running node needs no restart.")
}

type tlsClient struct {
	issueFlags
	User string `arg:"" help:"Name of the user that the certificate logs in as."`
}

// Run issues the user's certificate.
func (c *tlsClient) Run(std Streams) error {
	a, err := c.open()
	if err != nil {
		return err
	}
	if err := a.IssueClient(c.User); err != nil {
		return err
	}
	dir := a.ClientDir(c.User)
	if err := printCertificate(std.Out, dir); err != nil {
		return err
	}
	return printSteps(std.Out,
		fmt.Sprintf("Create the user %q and its permissions, unless it exists. It needs no password.", c.User),
		fmt.Sprintf("Give the client %s, key.pem and ca.pem.", filepath.Join(dir, "cert.pem")))
}

func parseNodes(args []string) (nodes []pki.Node, err error) {
	for _, text := range args {
		n, err := pki.ParseNode(text)
		if err != nil {
			return nil, usageErrorf("%w", err)
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

func printNodes(w io.Writer, a *pki.Authority, nodes []pki.Node) error {
	for _, n := range nodes {
		if err := printCertificate(w, a.NodeDir(n.Name)); err != nil {
			return err
		}
	}
	return nil
}

func printCertificate(w io.Writer, dir string) error {
	hosts, expires, err := pki.Describe(dir)
	if err != nil {
		return err
	}
	covers := ""
	if len(hosts) > 0 {
		covers = " for " + strings.Join(hosts, ", ")
	}
	return printLine(w, "wrote %s, valid until %s%s", dir, expires.Format(time.DateOnly), covers)
}

func printSteps(w io.Writer, steps ...string) error {
	text := "\nNext:\n"
	for i, step := range steps {
		text += fmt.Sprintf("  %d. %s\n", i+1, printable.Text(step, ""))
	}
	_, err := io.WriteString(w, text)
	return err
}
