package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cmd/internal/cli/printable"
)

type recoverCommand struct {
	DataDir *string `env:"WARREN_DATA_DIR" placeholder:"DIR" help:"Data directory of the stopped node. Defaults to the one that warren serve would use."`
	Config  string  `env:"WARREN_CONFIG" placeholder:"FILE" help:"The node's settings file, from which only data-dir is used."`
	DryRun  bool    `help:"Show what the directory holds and what may be lost, and change nothing."`
	Yes     bool    `short:"y" help:"Recover without asking."`
}

// Help returns the command's detailed help.
func (*recoverCommand) Help() string {
	return "Use it only if a majority of the nodes has lost its data for good, and on one node only. " +
		"That node then starts with its usual settings as the only voter, and nodes with empty data " +
		"directories join it. Confirmed messages that it had not received are lost. It also corrects a flipped " +
		"bit in the log that keeps a single node from starting."
}

// Run describes the data directory, asks, and recovers it.
func (c *recoverCommand) Run(ctx context.Context, std Streams) (err error) {
	dir, err := c.directory()
	if err != nil {
		return err
	}
	s, err := server.OpenSurvivor(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if err := printSurvivor(std.Out, dir, s); err != nil {
		return err
	}
	if !s.NeedsRecovery() {
		return printLine(std.Out, "nothing to recover: %s is already the only voter; start it with its usual settings", s.NodeID)
	}
	// Without its log, a node cannot tell whether others have joined it.
	alone := len(s.Members) == 1 && s.Members[0].Server == s.Server && s.LogError == nil && s.Quarantined == "" &&
		s.SupersededBy == "" && !s.Interrupted
	risk, next := "", ""
	if !alone {
		risk, next = "a recovery can lose confirmed messages, so ", ", and the other nodes with empty data directories"
		if _, err := io.WriteString(std.Out, printable.Text(describeRisks(s), "\n")); err != nil {
			return err
		}
	}
	switch {
	case c.DryRun:
		return printLine(std.Out, "dry run: nothing was changed")
	case ctx.Err() != nil:
		return errors.New("interrupted; nothing was changed")
	case c.Yes:
	default:
		err := confirm(ctx, std.In, std.Err, "Recover the cluster from "+s.NodeID+"?")
		if errors.Is(err, errNoAnswer) {
			return usageErrorf("nothing was changed: %sconfirm it with --yes, or use --dry-run", risk)
		} else if err != nil {
			return err
		}
	}
	id, err := s.Recover()
	if err != nil {
		return err
	}
	for _, bit := range s.FlippedBits {
		if err := printLine(std.Out, "corrected %s", bit); err != nil {
			return err
		}
	}
	return printLine(std.Out, "recovered as cluster %s: start %s with its usual settings%s", id, s.NodeID, next)
}

// directory returns the data directory that warren serve would use with the same input.
func (c *recoverCommand) directory() (string, error) {
	if c.DataDir != nil && *c.DataDir == "" {
		return "", usageErrorf("--data-dir must not be empty")
	} else if c.DataDir != nil {
		return *c.DataDir, nil
	}
	var s serve
	parser, err := kong.New(&s, kong.NoDefaultHelp())
	if err != nil {
		return "", err
	}
	if _, err := parser.Parse([]string{"--config=" + c.Config}); err != nil {
		return "", usageErrorf("%v", err)
	}
	// Other settings, such as the certificates, need not be usable where the recovery runs.
	problems := slices.DeleteFunc(s.Problems(), func(problem string) bool {
		return !strings.HasPrefix(problem, "--config:") && !strings.HasPrefix(problem, c.Config+":")
	})
	if len(problems) > 0 {
		return "", usageErrorf("%s", strings.Join(problems, "; "))
	}
	return s.DataDir, nil
}

func printSurvivor(out io.Writer, dir string, s *server.Survivor) error {
	var members []string
	role := "not a member"
	for _, m := range s.Members {
		name, suffrage := m.NodeID, "voter"
		if !m.Voter {
			name, suffrage = name+" (non-voter)", "non-voter"
		}
		if members = append(members, name); m.Server == s.Server {
			role = suffrage
		}
	}
	written, snapshot := "time unknown", "none"
	if !s.LastTime.IsZero() {
		written = "written " + s.LastTime.UTC().Format(time.RFC3339)
	}
	if s.SnapshotIndex > 0 {
		snapshot = fmt.Sprintf("up to index %d", s.SnapshotIndex)
	}
	quarantine := "no"
	if s.Quarantined != "" {
		quarantine = s.Quarantined
	}
	var text strings.Builder
	for _, row := range [][2]string{
		{"directory", dir},
		{"node", fmt.Sprintf("%s (%s)", s.NodeID, role)},
		{"cluster", s.ClusterID},
		{"members", strings.Join(members, ", ")},
		{"last entry", fmt.Sprintf("index %d, term %d, %s", s.LastIndex, s.LastTerm, written)},
		{"snapshot", snapshot},
		{"quarantined", quarantine},
	} {
		fmt.Fprintf(&text, "%-13s%s\n", row[0]+":", printable.Text(row[1], ""))
	}
	for _, warning := range survivorWarnings(s, role == "voter") {
		fmt.Fprintf(&text, "\nwarning: %s\n", printable.Text(warning, ""))
	}
	_, err := fmt.Fprintln(out, text.String()+copyNote)
	return err
}

// copyNote is always printed, because a copy cannot be told from the original.
const copyNote = `
note: a recovered cluster holds its shovels and federation links until you run warren links release.
If this directory is a temporary copy, as for a rehearsal, leave them held, and serve it without --join.
Below feature level 28, nothing is held, so serve such a copy with --no-links.
`

// survivorWarnings returns what matters for the choice between this directory and another.
func survivorWarnings(s *server.Survivor, voter bool) (warnings []string) {
	add := func(applies bool, format string, args ...any) {
		if applies {
			warnings = append(warnings, fmt.Sprintf(format, args...))
		}
	}
	add(s.Interrupted, "an earlier recovery of this directory was interrupted; the node cannot start until it is finished")
	add(s.SupersededBy != "", "the cluster was already recovered from another node, as %s. A second recovery makes a separate "+
		"cluster without anything published since. To rejoin instead, empty this directory", s.SupersededBy)
	add(s.Quarantined != "" && s.SupersededBy == "", "this node is quarantined, so it may lack entries that it once had. "+
		"Prefer a survivor that is not, even if its term is lower, and keep this directory")
	add(s.RefusedLeader && s.SupersededBy == "", "this node stopped because it has committed entries that the leader lacked. "+
		"That leader may have confirmed other messages, so no single node has all, whatever its term. Copy the data "+
		"directories of all nodes, and follow the runbook's section 'A node has entries that the leader lacks'")
	add(!voter, "this node was not a voter, so it may be far behind")
	add(s.SnapshotError != nil, "a corrupt snapshot is not used: %v", s.SnapshotError)
	add(s.LogError != nil, "the log is unusable and will be moved aside, so ALL changes after index %d are lost: %v",
		s.LastIndex, s.LogError)
	add(len(s.FlippedBits) > 0, "the log is corrupt, and its checksums locate the cause: %s. A recovery corrects that and "+
		"keeps the whole log. Other corruption can rarely look like a flipped bit, so in a cluster, prefer a node with an intact log",
		strings.Join(s.FlippedBits, ", "))
	add(s.Warning != "", "%s. Unless it was consumed later, other nodes cannot finish joining until you run "+
		"'warren delete messages --corrupt' in its vhost", s.Warning)
	return warnings
}

func describeRisks(s *server.Survivor) string {
	return fmt.Sprintf(`A recovery makes %s the only member of a new cluster with this data:
  - Changes that the other nodes committed after index %d are lost, including confirmed
    messages, queues, users and policies. This node cannot tell how many there are.
  - Messages that were acknowledged or purged after that index are delivered again, and
    deleted users and permissions return.
  - Entries that were never committed take effect, so unconfirmed messages may appear.
  - Transient messages and non-durable queues are deleted, as after any restart of all nodes.
  - The other members cannot rejoin with their data, and stop serving when they reach %[1]s.
If a majority can still be started with its data, do that instead. Among several survivors, avoid
those that are quarantined or were started from a volume snapshot or another old copy, and those
that have run with such a node since. Then choose the highest term, and then the highest index.

`, s.NodeID, s.LastIndex)
}
