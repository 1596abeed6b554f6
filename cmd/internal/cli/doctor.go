package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/cmd/internal/cli/rabbitctl"
	"github.com/warrenmq/warren/cmd/internal/host/config"
	"github.com/warrenmq/warren/cmd/internal/host/doctor"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
)

type doctorCommand struct {
	JSON   bool   `name:"json" help:"Print JSON instead of a table."`
	Strict bool   `help:"Fail on warnings too."`
	Report string `nonempty:"" placeholder:"FILE" help:"Also write a zip file for a bug report, with the findings, the settings, and the status, metrics and profiles of the nodes that you name. It holds no secrets or message contents. Profiles need an administrator."`

	LDAPExplain             string `name:"ldap-explain" placeholder:"USER" help:"Show this user's LDAP entry, groups and rights instead of checking the node."`
	LDAPExplainPasswordFile string `name:"ldap-explain-password-file" placeholder:"FILE" help:"File with the password of the user in --ldap-explain, which is then checked too. Required if users search the directory as themselves."`

	adminTarget
	config.Serve
}

// Help explains what the command examines.
func (*doctorCommand) Help() string {
	return "Give the flags, variables or --config of warren serve. If that node is running, it and its cluster " +
		"report their own figures; otherwise this host is checked for it. To check a cluster from elsewhere, " +
		"give --servers or --http."
}

// Run prints the result of each check, and fails if one has failed.
func (d *doctorCommand) Run(ctx context.Context, command *kong.Context, std Streams) error {
	if err := d.checkTimeout(); err != nil {
		return err
	}
	if d.LDAPExplain != "" || d.LDAPExplainPasswordFile != "" {
		if d.Report != "" {
			return usageErrorf("--report cannot be combined with --ldap-explain")
		}
		return d.explainLDAPUser(ctx, std.Out)
	}
	login, err := d.credentials()
	if err != nil {
		return err
	}
	remote := len(d.HTTP) > 0 || config.IsGiven(command, "servers")
	var results []diagnosis.Result
	var running bool
	if !remote || config.AnyGiven(command) {
		results, running = d.checkOwnNode(ctx, login, remote, config.IsGiven(command, "data-dir"))
	}
	if remote {
		more, err := d.checkRemote(ctx, login)
		if err != nil {
			return err
		}
		results = append(results, more...)
	}
	if ctx.Err() != nil {
		return d.explain(ctx.Err())
	}
	failure := d.report(std.Out, results)
	if d.Report == "" {
		return failure
	}
	bug := bugReport{results: results, settings: d.Shareable(command), timeout: d.Timeout}
	bug.collect(ctx, d.reportedNodes(ctx, login, remote, running, &bug))
	if ctx.Err() != nil {
		return d.explain(ctx.Err())
	}
	return errors.Join(failure, bug.write(d.Report, std.Err))
}

// explainLDAPUser reports what the directory says about one user.
func (d *doctorCommand) explainLDAPUser(ctx context.Context, out io.Writer) (err error) {
	if problems := d.Problems(); len(problems) > 0 {
		return d.report(out, doctor.Settings(problems, nil))
	}
	settings, password := d.Config(nil, "").LDAP, ""
	if d.LDAPExplain == "" || !settings.Enabled() {
		return errors.New("--ldap-explain needs a user and the node's LDAP settings; give them with --config")
	}
	if d.LDAPExplainPasswordFile != "" {
		if password, err = config.ReadSecret(d.LDAPExplainPasswordFile); err != nil {
			return fmt.Errorf("--ldap-explain-password-file: %w", err)
		}
	}
	return d.report(out, doctor.LDAPUser(ctx, settings, cmp.Or(d.DefaultUser, builtInLogin), d.LDAPExplain, password))
}

// checkOwnNode checks the node that the settings describe. If it is running, the checks of its
// cluster follow, unless the caller makes them.
func (d *doctorCommand) checkOwnNode(ctx context.Context, login *credentials, remote, dirGiven bool) (_ []diagnosis.Result, running bool) {
	d.AssumeService()
	problems, asRabbitMQ := d.Problems(), !dirGiven && d.runsAsRabbitMQ(ctx)
	warnings := slices.DeleteFunc(d.Warnings(), func(w string) bool { return asRabbitMQ && strings.Contains(w, " RABBITMQ_") })
	results, settings := doctor.Settings(problems, warnings), d.Config(nil, "")
	if len(problems) == 0 {
		results = append(results, doctor.LDAP(ctx, settings.LDAP)...) // has its own timeout
		results = append(results, doctor.HTTPAuth(ctx, settings.HTTPAuth)...)
	}
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	running = len(problems) == 0 && isNode(ctx, dialAddress(d.HTTPAddr))
	if running && dirGiven { // the default is relative, so it need not be the node's
		busy, err := doctor.InUse(d.DataDir)
		running = busy || err != nil
	}
	switch {
	case !running && asRabbitMQ && !remote:
		return append(results, doctor.Unreachable(errors.New("rabbitmq-server runs, but does not answer at "+d.HTTPAddr))), false
	case !running:
		return append(results, doctor.Host(ctx, settings, len(problems) == 0)...), false
	case remote:
		return results, true
	}
	cluster, err := ownNode(settings, login, d.TLS).inspect(ctx)
	if err != nil {
		return append(results, unreadStatus(err)), true
	}
	results = append(results, cluster.Check(time.Now())...)
	if len(cluster.Status.Members) == 0 {
		results = append(results, doctor.Joining(ctx, settings)...)
	}
	return results, true
}

// runsAsRabbitMQ reports whether rabbitmq-server runs with this process's environment.
func (d *doctorCommand) runsAsRabbitMQ(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	site, err := rabbitconf.Locate(os.Environ())
	if err == nil {
		_, err = rabbitctl.Describe(ctx, site)
	}
	return err == nil
}

// checkRemote checks the cluster in --http or --servers. It returns only usage errors.
func (d *doctorCommand) checkRemote(ctx context.Context, login *credentials) ([]diagnosis.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	addresses, err := d.givenHTTP()
	if err != nil {
		return nil, err
	}
	inspect := func(ctx context.Context, address string) (diagnosis.Cluster, error) {
		return nodeClient{address: address, login: *login}.inspect(ctx)
	}
	if len(addresses) == 0 {
		if addresses, err = d.servers(); err != nil {
			return nil, err
		}
		inspect = func(ctx context.Context, address string) (diagnosis.Cluster, error) {
			cluster, err := inspectNative(ctx, address, login)
			return cluster, d.explainStatus(address, err)
		}
	}
	cluster, failures := firstCluster(ctx, addresses, inspect)
	switch {
	case cluster.Status.NodeID == "":
		return []diagnosis.Result{unreadStatus(cmp.Or(failures, errors.New("the response names no node")))}, nil
	case len(cluster.Status.Members) == 0 && errors.Is(failures, errLoginUnchecked): // only nodes without data have answered
		return append([]diagnosis.Result{unreadStatus(failures)}, cluster.Check(time.Now())...), nil
	}
	return cluster.Check(time.Now()), nil
}

// unreadStatus returns the result for a cluster of which no node has given its status.
func unreadStatus(err error) diagnosis.Result {
	result := doctor.Unreachable(err)
	if errors.Is(err, errLoginUnchecked) {
		result.Remedy = loginUncheckedRemedy
	}
	return result
}

// report prints the results, and returns an error if any counts as a failure.
func (d *doctorCommand) report(out io.Writer, results []diagnosis.Result) error {
	count := map[diagnosis.Status]int{}
	for _, r := range results {
		count[r.Status]++
	}
	var failure error
	if count[diagnosis.Fail] > 0 || d.Strict && count[diagnosis.Warn] > 0 {
		failure = fmt.Errorf("of %d checks, %d failed and %d warned", len(results), count[diagnosis.Fail], count[diagnosis.Warn])
	}
	if d.JSON {
		return errors.Join(printJSON(out, struct {
			OK     bool               `json:"ok"`
			Checks []diagnosis.Result `json:"checks"`
		}{failure == nil, results}), failure)
	}
	t := newTable(out, "STATUS", "NODE", "CHECK", "RESULT")
	advised := map[string]bool{} // nodes with the same problem share one remedy
	for _, r := range results {
		if r.Node == "" {
			r.Node = "-"
		}
		if advice := r.Check + r.Remedy; r.Remedy != "" && !advised[advice] {
			advised[advice] = true
			r.Detail += ". Remedy: " + r.Remedy
		}
		t.row(r.Status, r.Node, r.Check, r.Detail)
	}
	return errors.Join(t.flush(), failure)
}
