package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/remote/migrate"
)

const (
	maxExamples         = 10              // objects shown for one difference
	logProgressInterval = 5 * time.Second // between progress lines that are not on a terminal
)

// migrateReport collects output, so that a failed write is detected in one place.
type migrateReport struct{ bytes.Buffer }

func (r *migrateReport) line(format string, args ...any) { _ = printLine(r, format, args...) }

// findings prints a section, with at most limit objects for each finding unless limit is 0.
func (r *migrateReport) findings(title string, list []migrate.Finding, limit int) {
	if len(list) > 0 {
		r.line("")
		r.line("%s:", title)
	}
	for _, f := range list {
		r.line("* %s", f.Text)
		for i, object := range f.Objects {
			if i == limit && limit > 0 {
				r.line("    and %d more (--json lists all)", len(f.Objects)-limit)
				break
			}
			r.line("    %s", object)
		}
	}
}

// table prints rows whose cells are separated by tabs and already escaped.
func (r *migrateReport) table(rows []string) {
	r.line("")
	w := tabwriter.NewWriter(r, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, strings.Join(rows, "\n"))
	_ = w.Flush()
}

func printPlan(w io.Writer, p migrate.Plan, definitionsOnly bool) error {
	var r migrateReport
	r.line("Source: %s at %s", p.Source, p.URL)
	r.line("Virtual hosts: %s", strings.Join(p.Vhosts, ", "))
	if !definitionsOnly {
		r.line("To move: %d messages in %d queues, through %s", p.Messages, p.Queues, p.AMQP)
	}
	rows := []string{"DEFINITIONS\tNEW\tCHANGED\tKEPT\tREFUSED"}
	for _, section := range adminapi.Sections {
		if n := p.Definitions[section]; n != (adminapi.Counts{}) {
			rows = append(rows, fmt.Sprintf("%s\t%d\t%d\t%d\t%d", strings.ReplaceAll(section, "_", " "),
				n.Created, n.Updated, n.Unchanged, n.Skipped))
		}
	}
	r.table(rows)
	r.findings("Not migrated", p.Skipped, 0)
	r.findings("Differences", p.Differences, maxExamples)
	_, err := r.WriteTo(w)
	return err
}

// printOutcome prints what follows the plan. result is nil for a dry run.
func (c *migrateCommand) printOutcome(w io.Writer, plan migrate.Plan, result *migrate.Result) error {
	var r migrateReport
	switch {
	case c.JSON:
		encoded, err := json.Marshal(struct {
			DryRun bool            `json:"dry_run"`
			Plan   migrate.Plan    `json:"plan"`
			Result *migrate.Result `json:"result,omitempty"`
		}{c.DryRun, plan, result})
		if err != nil {
			return err
		}
		r.Write(append(printable.JSON(encoded), '\n'))
	case result == nil:
		r.WriteString("\ndry run: nothing was changed\n")
	case c.DefinitionsOnly && !result.Complete:
		r.WriteString("\ncopied a part of the definitions; the messages are still at the source\n")
	case c.DefinitionsOnly:
		r.WriteString("\ncopied the definitions; the messages are still at the source\n")
	default:
		r.counts(result)
	}
	_, err := r.WriteTo(w)
	return err
}

func (r *migrateReport) counts(result *migrate.Result) {
	rows := []string{"VHOST\tQUEUE\tSOURCE BEFORE\tMOVED\tSOURCE NOW\tWARREN NOW"}
	var left, missing []migrate.Finding
	var inWarren int64
	for _, q := range result.Queues {
		inWarren += q.InWarren
		rows = append(rows, fmt.Sprintf("%s\t%s\t%d\t%d\t%d\t%d", printable.Text(q.Vhost, ""), printable.Text(q.Name, ""),
			q.Before, q.Moved, q.Left, q.InWarren))
		if q.Reason != "" {
			left = append(left, migrate.Finding{Text: fmt.Sprintf("%d in queue %q in vhost %q: %s",
				q.Left, q.Name, q.Vhost, q.Reason)})
		}
		if q.Missing > 0 {
			missing = append(missing, migrate.Finding{Text: fmt.Sprintf("%d of queue %q in vhost %q: %s",
				q.Missing, q.Name, q.Vhost, q.MissingReason)})
		}
	}
	for _, x := range result.Delayed {
		left = append(left, migrate.Finding{Text: fmt.Sprintf("%d in %s: delayed; run "+
			"the command again when they are due", x.Messages, x.Holder())})
	}
	if len(rows) > 1 {
		r.table(rows)
	}
	if slices.ContainsFunc(result.Queues, func(q migrate.QueueResult) bool { return q.Stream }) {
		r.line("Streams keep their messages at the source. Their SOURCE columns count what is not copied.")
	}
	r.findings("Left at the source", left, 0)
	r.findings("Missing in Warren", missing, 0)
	r.findings("Warnings", result.Warnings, maxExamples)
	summary := fmt.Sprintf("moved %d messages; Warren has %d in these queues, and the source has %d left",
		result.Moved, inWarren, result.Left)
	if result.Excluded > 0 {
		summary += fmt.Sprintf(", plus %d in queues that are not migrated", result.Excluded)
	}
	if result.Missing > 0 {
		summary += fmt.Sprintf("; %d are missing", result.Missing)
	}
	r.line("")
	r.line("%s", summary)
}

// migrateProgress shows a migration's progress: on a terminal in one line that is redrawn, and
// otherwise in a new line when it has changed.
type migrateProgress struct {
	w        io.Writer
	terminal bool
	follow   bool
	shown    string
	next     time.Time
}

func newMigrateProgress(w io.Writer, follow bool) *migrateProgress {
	return &migrateProgress{w: w, terminal: isTerminal(w), follow: follow}
}

// Progress implements migrate.Observer.
func (p *migrateProgress) Progress(now migrate.Progress) {
	line := fmt.Sprintf("moved %d messages, %d left; ", now.Moved, now.Left)
	switch {
	case p.follow && now.Left == 0:
		line += "following the source (Ctrl-C ends it)"
	case now.Active+now.Waiting == 0:
		line += "confirming the source's counts"
	default:
		line += fmt.Sprintf("%d queues in progress, %d waiting", now.Active, now.Waiting)
	}
	switch {
	case line == p.shown:
	case p.terminal:
		p.clear()
		fmt.Fprint(p.w, line)
		p.shown = line
	case time.Now().After(p.next):
		fmt.Fprintln(p.w, line)
		p.shown, p.next = line, time.Now().Add(logProgressInterval)
	}
}

// Notice implements migrate.Observer.
func (p *migrateProgress) Notice(text string) {
	p.clear()
	warn(p.w, text)
}

// clear erases the progress line of a terminal.
func (p *migrateProgress) clear() {
	if p.terminal && p.shown != "" {
		fmt.Fprint(p.w, "\r", strings.Repeat(" ", len(p.shown)), "\r")
		p.shown = ""
	}
}
