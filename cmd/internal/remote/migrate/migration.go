package migrate

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// listTimeout bounds a request for a list, which takes long on a broker with many queues.
const listTimeout = 3 * time.Minute

// Options describe a migration.
type Options struct {
	From   *url.URL    // the source's management API, with credentials
	AMQP   *url.URL    // where Warren's nodes reach the source; nil derives it from From
	TLS    *tls.Config // for the source; nil trusts the system's CAs
	CAFile string      // the path of the source's CA certificates on Warren's nodes, if any
	Warren *adminapi.Client

	Vhosts          []string // empty selects all
	DefinitionsOnly bool
	WithShovels     bool // copy the source's shovels too
	WithFederation  bool // copy the source's federation upstreams too
	Overwrite       bool // replace users, permissions, policies and parameters that differ in Warren
	Follow          bool // keep moving messages until the context of Run is cancelled

	Window   int           // unacknowledged messages per shovel
	Parallel int           // shovels at a time
	Timeout  time.Duration // for one response of the source
	Stall    time.Duration // how long a shovel, or a broker, may make no progress
}

// Plan tells what a migration will do.
type Plan struct {
	Source      string                     `json:"source"` // product and version
	URL         string                     `json:"url"`
	AMQP        string                     `json:"amqp,omitempty"` // the address that shovels dial
	Vhosts      []string                   `json:"vhosts"`
	Definitions map[string]adminapi.Counts `json:"definitions"` // by section
	Queues      int                        `json:"queues"`      // that have messages to move
	Messages    int64                      `json:"messages"`
	Skipped     []Finding                  `json:"skipped"`
	Differences []Finding                  `json:"differences"`
}

// Migration is a prepared migration. It must be closed.
type Migration struct {
	Plan Plan

	options  Options
	tls      sourceTLS
	prepared time.Time
	from     *source
	to       *broker
	copier   *copier
	change   change
	route    route    // zero with DefinitionsOnly
	streams  *streams // nil with DefinitionsOnly
	remarks  remarks
}

func atSource(err error) error { return fmt.Errorf("source: %w", err) }
func inWarren(err error) error { return fmt.Errorf("destination: %w", err) }

// Prepare reads both brokers and checks that the migration can run. It changes neither.
func Prepare(ctx context.Context, o Options) (*Migration, error) {
	m := &Migration{options: o, prepared: time.Now()}
	var err error
	if m.tls, err = newSourceTLS(o); err == nil {
		err = m.open(ctx)
	}
	if err == nil {
		err = m.plan(ctx)
	}
	if err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

// Close closes the connections to the source.
func (m *Migration) Close() {
	if m.route.counter != nil {
		m.route.counter.close()
	}
}

func (m *Migration) open(ctx context.Context) error {
	o := m.options
	password, _ := o.From.User.Password()
	api, err := adminapi.New(adminapi.Config{URLs: []string{withoutSecrets(o.From)}, TLS: m.tls.management,
		User: o.From.User.Username(), Password: password, Timeout: o.Timeout, Explain: explainSource})
	if err != nil {
		return atSource(err)
	}
	from, err := openBroker(ctx, api)
	if adminapi.Status(err) == http.StatusNotFound {
		err = fmt.Errorf("%s is not a management API: check the port and the path", withoutSecrets(o.From))
	}
	if err != nil && o.From.Scheme == "https" {
		err = errors.Join(err, m.tls.unread)
	}
	if err != nil {
		return atSource(err)
	}
	m.from = &source{broker: from, only: o.Vhosts}
	if m.to, err = openBroker(ctx, o.Warren); err != nil {
		return inWarren(err)
	}
	if !m.to.isWarren() {
		return inWarren(fmt.Errorf("%v is not Warren: check --servers and --http", m.to.overview))
	}
	if !from.isWarren() {
		return nil
	}
	fromID, err := from.clusterID(ctx)
	if err != nil {
		return atSource(err)
	}
	toID, err := m.to.clusterID(ctx)
	if err != nil {
		return inWarren(err)
	}
	if fromID == toID {
		return errors.New("the source and the destination are the same cluster: give the source with " +
			"--from and the destination with --servers")
	}
	return nil
}

// explainSource names the flags that can fix a failed request to the source.
func explainSource(err error) error {
	switch {
	case adminapi.Status(err) == http.StatusUnauthorized:
		if reason := strings.ToLower(err.Error()); strings.Contains(reason, "authorized") || reason == "login failed" {
			err = fmt.Errorf("the user name or password was refused (%w)", err)
		}
		return fmt.Errorf("%w: give an administrator in --from, and its password there, in "+
			"WARREN_FROM_PASSWORD or with --from-password-file", err)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("%w (see --from-ca)", err)
	case adminapi.Status(err) == 0 && adminapi.Temporary(err):
		return fmt.Errorf("%w (--from needs the management port, usually 15672)", err)
	}
	return err
}

func (m *Migration) plan(ctx context.Context) error {
	o, r := m.options, &m.remarks
	queues, err := m.from.selectedQueues(ctx)
	if err != nil {
		return atSource(err)
	}
	d, err := m.from.export(ctx, queues)
	if err != nil {
		return atSource(err)
	}
	m.Plan = Plan{Source: m.from.String(), URL: withoutSecrets(o.From), Vhosts: []string{}}
	for _, v := range d["vhosts"] {
		m.Plan.Vhosts = append(m.Plan.Vhosts, v.text("name"))
	}
	slices.Sort(m.Plan.Vhosts)
	if !m.from.isWarren() {
		u, err := m.from.usage(ctx)
		if err != nil {
			return atSource(err)
		}
		r.noteUsage(u)
		r.noteLogins(u, d, queues)
		r.noteBehaviour(d, queues)
	}
	if err := m.planTransfer(ctx, queues, d["permissions"]); err != nil {
		return err
	}
	m.copier = &copier{from: m.from, to: m.to, overwrite: o.Overwrite, withShovels: o.WithShovels,
		withFederation: o.WithFederation, refused: map[queueID]string{}, skipped: map[string]bool{}}
	if m.change, err = m.copier.plan(ctx, d, queues, r); err != nil {
		return err
	}
	if m.Plan.Definitions, err = m.copier.apply(ctx, m.change, true, r); err == nil {
		err = m.copier.notePolicies(ctx, queues, r)
	}
	m.Plan.Skipped, m.Plan.Differences = r.skipped.all(), r.differences.all()
	return err
}

// planTransfer counts the messages to move, and checks that the source will hand them over.
func (m *Migration) planTransfer(ctx context.Context, queues []*queue, permissions []object) error {
	leftovers, err := (&shovels{api: m.to.api}).statuses(ctx)
	if err != nil {
		return inWarren(err)
	}
	m.noteLeftovers(leftovers)
	if m.options.DefinitionsOnly {
		return nil
	}
	if m.route, err = findRoute(ctx, m.options, m.tls, m.from.overview, m.to.overview, m.Plan.Vhosts); err != nil {
		return atSource(err)
	}
	m.noteRoute()
	queues = slices.DeleteFunc(slices.Clone(queues), func(q *queue) bool { return q.excluded() != "" })
	depths, err := m.route.counter.count(ctx, idsOf(queues))
	if err != nil {
		return atSource(err)
	}
	if slices.ContainsFunc(parameters(m.options.AMQP)["auth_mechanism"], isExternal) {
		permissions = nil // the certificate decides the user
	}
	if err := checkAccess(m.route.shovels.User.Username(), permissions, queues, depths); err != nil {
		return atSource(err)
	}
	if err := m.planStreams(ctx, queues, depths); err != nil {
		return err
	}
	for _, q := range queues {
		d := depths[q.queueID]
		if d.ready > 0 {
			m.Plan.Queues++
			m.Plan.Messages += d.ready
		}
		if d.refusal != "" {
			m.remarks.skipped.add(d.refusal, q.String())
		}
		if q.isStream() {
			m.remarks.noteStream(q, d)
			continue
		}
		if leftovers[shovelFor(q.queueID)].running() {
			d.consumers--
		}
		m.remarks.noteTransfer(q, d, m.options.Follow)
	}
	delayed, err := m.from.delayed(ctx)
	if err != nil {
		return atSource(err)
	}
	m.remarks.noteDelayed(delayed)
	return nil
}

// planStreams replaces the depths of streams with what is left to copy.
func (m *Migration) planStreams(ctx context.Context, queues []*queue, depths map[queueID]depth) error {
	cursor, err := cursorFor(ctx, m.from.broker)
	if err != nil {
		return atSource(err)
	}
	m.streams = &streams{counter: m.route.counter, from: m.from.broker, warren: m.to.api, cursor: cursor,
		witnesses: map[queueID]witness{}}
	if !slices.ContainsFunc(queues, (*queue).isStream) {
		return nil
	}
	existing, err := m.to.queues(ctx)
	if err != nil {
		return inWarren(err)
	}
	return m.streams.count(ctx, queues, byID(existing), depths)
}

func (m *Migration) noteLeftovers(leftovers map[shovelID]shovelStatus) {
	for _, id := range slices.SortedFunc(maps.Keys(leftovers), func(a, b shovelID) int {
		return queueID(a).compare(queueID(b))
	}) {
		text := "An earlier run left shovels in Warren, which are still moving messages. They are taken over."
		if m.options.DefinitionsOnly || !m.from.selects(id.Vhost) {
			text = "Another run has shovels in Warren, which this one leaves alone."
		}
		m.remarks.differences.add(text, label("shovel", id.Vhost, id.Name))
	}
}

func (m *Migration) noteRoute() {
	address, note := &m.route.shovels, m.remarks.differences.add
	m.Plan.AMQP = withoutSecrets(address)
	if host := address.Hostname(); m.options.AMQP == nil && (host == "localhost" || net.ParseIP(host).IsLoopback()) {
		note("Warren's nodes connect to " + address.Host + ". Unless they run on this host, give --from-amqp.")
	}
	if address.Host != m.route.counter.address.Host {
		note("This command cannot reach " + address.Host + ". No message moves unless Warren's nodes can; check --from-amqp.")
	}
	if m.options.From.Scheme == "https" && address.Scheme == "amqp" {
		note("Messages and the source's password travel without TLS. Give an amqps:// URL with --from-amqp.")
	}
	if file := address.Query().Get("cacertfile"); file != "" {
		note("Every Warren node needs the source's CA in " + file + ". For another path, add " +
			"?cacertfile=PATH to --from-amqp.")
	}
	if file := parameters(address).Get("certfile"); file != "" {
		note("Every Warren node needs the client certificate in " + file + ", and its key.")
	}
}

// checkAccess fails if the user cannot consume from all queues. Permissions from another
// authorization backend, and patterns that need PCRE, are checked by the source when a shovel starts.
func checkAccess(user string, permissions []object, queues []*queue, depths map[queueID]depth) error {
	readable := map[string]*regexp.Regexp{}
	for _, p := range permissions {
		if p.text("user") == user {
			readable[p.text("vhost")], _ = regexp.Compile(cmp.Or(p.text("read"), "^$"))
		}
	}
	var vhosts []string
	for _, q := range queues {
		pattern, d := readable[q.Vhost], depths[q.queueID]
		unreadable := pattern != nil && !pattern.MatchString(q.Name)
		if !unreadable && strings.HasPrefix(d.refusal, countRefused+"ACCESS_REFUSED - configure access") { // RabbitMQ 4.2.6 and 4.3.0
			return fmt.Errorf("user %q needs the configure permission, as well as read, to count queue %q in vhost %q: "+
				"grant it with rabbitmqctl set_permissions", user, q.Name, q.Vhost)
		}
		if unreadable || d.denied {
			vhosts = append(vhosts, q.Vhost)
		}
	}
	if vhosts = slices.Compact(vhosts); len(vhosts) > 0 {
		return fmt.Errorf("user %q may not read all queues of the vhosts %q: grant it with rabbitmqctl "+
			"set_permissions, or select other vhosts with --only-vhost", user, vhosts)
	}
	return nil
}

func idsOf(queues []*queue) []queueID {
	ids := make([]queueID, len(queues))
	for i, q := range queues {
		ids[i] = q.queueID
	}
	return ids
}

// Observer receives the events of Run, on its goroutine.
type Observer interface {
	Progress(Progress)
	// Notice reports something that the plan did not foresee.
	Notice(text string)
}

// Run imports the definitions and moves the messages. Cancelling ctx stops it; it then still
// removes its shovels and counts both sides. The result is nil if the import failed.
func (m *Migration) Run(ctx context.Context, observer Observer) (*Result, error) {
	notices := newNotifier(observer, &m.remarks)
	var r remarks
	counts, err := m.copier.apply(ctx, m.change, false, &r)
	if err != nil {
		return nil, err
	}
	notices.report(&r)
	result := &Result{Queues: []QueueResult{}, Complete: true}
	if !m.options.DefinitionsOnly {
		result, err = m.transfer(ctx, notices, observer)
	}
	result.Definitions = counts
	result.NotCopied = append(slices.Sorted(maps.Keys(m.copier.skipped)), result.NotCopied...)
	result.Complete = result.Complete && len(result.NotCopied) == 0
	return result, err
}

func (m *Migration) transfer(ctx context.Context, notices *notifier, observer Observer) (*Result, error) {
	t := &transfer{options: m.options, from: m.from, to: m.to, copier: m.copier, counter: m.route.counter,
		shovels: &shovels{api: m.to.api, from: m.route.shovels, window: m.options.Window, cursor: m.streams.cursor},
		streams: m.streams, notices: notices, observer: observer, started: m.prepared, tasks: map[queueID]*task{}}
	result, err := t.run(ctx)
	if err == nil && m.from.isWarren() {
		err = t.copyCursors(context.WithoutCancel(ctx), result)
		result.Complete = result.Complete && err == nil
	}
	return result, err
}
