package amqp10

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// request is one request on a management link.
type request struct {
	*frontend.Channel
	session *frontend.Session
	body    amqp10.Value
	invalid error // an unusable field of the body
}

// serve runs the request. With an error, the other results have no meaning.
func (r *request) serve(method, target string) (status int, body amqp10.Value, err error) {
	if query, ok := strings.CutPrefix(target, "/bindings?"); ok && method == http.MethodGet {
		body, err = r.listBindings(query)
		return http.StatusOK, body, err
	}
	if fields, ok := strings.CutPrefix(target, "/bindings/"); ok && method == http.MethodDelete {
		return http.StatusNoContent, nil, r.unbind(strings.NewReplacer("&", "%26", "+", "%2B", ";", "&").Replace(fields))
	}
	parts, err := splitPath(target)
	if err != nil {
		return 0, nil, err
	}
	ctx, name := r.Context(), ""
	if len(parts) > 1 && parts[0] != "auth" {
		name, parts[1] = strings.NewReplacer("\r", "", "\n", "").Replace(parts[1]), "*" // as AMQP 0-9-1 does
	}
	switch method + " " + strings.Join(parts, "/") {
	case "GET queues/*":
		q, err := r.DescribeQueue(ctx, name)
		return http.StatusOK, r.encodeQueue(&q), err
	case "PUT queues/*":
		return r.declareQueue(name)
	case "DELETE queues/*":
		return messageCount(r.DeleteQueue(ctx, name, false, false))
	case "DELETE queues/*/messages":
		return messageCount(r.Purge(ctx, name))
	case "PUT exchanges/*":
		err = r.declareExchange(name)
	case "DELETE exchanges/*":
		err = r.DeleteExchange(ctx, name, false)
	case "POST bindings":
		err = r.bind()
	case "PUT auth/tokens":
		err = r.session.UpdateSecret(string(r.body.Bytes()))
	default:
		err = amqp10.Errorf(amqp10.InvalidField, "unknown management request '%s %s'", method, target)
	}
	return http.StatusNoContent, nil, err
}

// field returns a field of the body, or nil if it is absent, null or of another kind.
func (r *request) field(name string, k amqp10.Kind) amqp10.Value {
	switch v := r.body.Lookup(name); {
	case r.body.Kind() != amqp10.Map && r.body.Kind() != amqp10.Null || r.body == nil:
		r.invalid = amqp10.Errorf(amqp10.InvalidField, "the body must be an amqp-value with a map")
	case v.Kind() == k || k == amqp10.String && v.IsText():
		return v
	case v.Kind() != amqp10.Null:
		r.invalid = amqp10.Errorf(amqp10.InvalidField, "'%s' has type %s, expected %s", name, v.Kind(), k)
	}
	return nil
}

func (r *request) flag(name string, byDefault bool) bool {
	v := r.field(name, amqp10.Bool)
	return v.Number() != 0 || v == nil && byDefault
}

func (r *request) text(name string) string {
	text := string(r.field(name, amqp10.String).Bytes())
	r.invalid = cmp.Or(r.invalid, checkNames(text))
	return text
}

func (r *request) arguments() []byte {
	arguments := r.field("arguments", amqp10.Map)
	for key := range arguments.Pairs() {
		if !key.IsText() || checkNames(string(key.Bytes())) != nil {
			r.invalid = amqp10.Errorf(amqp10.InvalidField, "the name of an argument must be text of at most %d bytes", fsm.MaxNameBytes)
		}
	}
	table := convert.AppendTable(nil, arguments)
	if len(table) > convert.MaxProperties || amqp091.Table(table).Check() != nil {
		r.invalid = amqp10.Errorf(amqp10.InvalidField, "the arguments are too large")
	}
	return table
}

func messageCount(n uint64, err error) (int, amqp10.Value, error) {
	return http.StatusOK, amqp10.Map.Of(convert.Text("message_count"), amqp10.Ulong.Number(n)), err
}

func (r *request) encodeQueue(q *frontend.QueueDetails) amqp10.Value {
	text := convert.Text
	boolean := map[bool]amqp10.Value{false: {0x56, 0}, true: {0x56, 1}} // the JavaScript client needs this encoding
	return amqp10.Map.Of(
		text("name"), text(q.Name), text("vhost"), text(r.session.Vhost()), text("type"), text(q.Type),
		text("durable"), boolean[q.Durable], text("exclusive"), boolean[q.Exclusive],
		text("auto_delete"), boolean[q.AutoDelete], text("arguments"), convert.Map(q.Arguments, amqp10.String),
		text("leader"), text(q.Leader), text("replicas"), arrayOf(amqp10.String, q.Replicas),
		text("message_count"), amqp10.Ulong.Number(q.Ready), text("consumer_count"), amqp10.Uint.Number(uint64(q.Consumers)),
	)
}

func (r *request) declareQueue(name string) (int, amqp10.Value, error) {
	q := broker.Queue{Name: name, Durable: r.flag("durable", true), Exclusive: r.flag("exclusive", false),
		AutoDelete: r.flag("auto_delete", false), Arguments: r.arguments()}
	if r.invalid != nil {
		return 0, nil, r.invalid
	}
	status := http.StatusCreated
	if _, err := r.QueueExists(r.Context(), name); err == nil {
		status = http.StatusOK
	}
	declared, err := r.DeclareQueue(r.Context(), q)
	if err != nil {
		return 0, nil, err
	}
	details, err := r.DescribeQueue(r.Context(), declared.Name)
	details.Durable = q.Durable // clients expect this, although an exclusive queue never is
	return status, r.encodeQueue(&details), err
}

func (r *request) declareExchange(name string) error {
	e := broker.Exchange{Name: name, Kind: cmp.Or(r.text("type"), "direct"), Durable: r.flag("durable", true),
		AutoDelete: r.flag("auto_delete", false), Internal: r.flag("internal", false), Arguments: r.arguments()}
	if r.invalid != nil {
		return r.invalid
	}
	return r.DeclareExchange(r.Context(), e)
}

func newBinding(source, queue, exchange, key string) (broker.Binding, error) {
	b := broker.Binding{Kind: fsm.ToQueue, Source: source, Destination: queue + exchange, Key: key}
	if (queue == "") == (exchange == "") {
		return b, amqp10.Errorf(amqp10.InvalidField, "a binding needs either a destination queue or a destination exchange")
	}
	if exchange != "" {
		b.Kind = fsm.ToExchange
	}
	return b, checkNames(source, b.Destination, key)
}

func (r *request) bind() error {
	b, err := newBinding(r.text("source"), r.text("destination_queue"), r.text("destination_exchange"), r.text("binding_key"))
	b.Arguments = r.arguments()
	if err := cmp.Or(r.invalid, err); err != nil {
		return err
	}
	return r.Bind(r.Context(), b)
}

// findBindings returns the bindings that a query describes, whatever their arguments, and its hash of
// the arguments.
func (r *request) findBindings(query string) (list []broker.Binding, hash string, err error) {
	v, err := url.ParseQuery(query)
	if err != nil {
		return nil, "", amqp10.Errorf(amqp10.InvalidField, "%v", err)
	}
	b, err := newBinding(v.Get("src"), v.Get("dstq"), v.Get("dste"), v.Get("key"))
	if err == nil {
		list, err = r.Bindings(r.Context(), b)
	}
	return list, v.Get("args"), err
}

func hashArguments(arguments []byte) string {
	if len(arguments) == 0 {
		return ""
	}
	sum := sha256.Sum256(arguments)
	return hex.EncodeToString(sum[:16])
}

func (r *request) listBindings(query string) (amqp10.Value, error) {
	found, _, err := r.findBindings(query)
	var list []amqp10.Value
	for _, b := range found {
		text, kind := convert.Text, "queue"
		if b.Kind == fsm.ToExchange {
			kind = "exchange"
		}
		location := fmt.Sprintf("/bindings/src=%s;dst%c=%s;key=%s;args=%s", convert.Escape(b.Source), kind[0],
			convert.Escape(b.Destination), convert.Escape(b.Key), hashArguments(b.Arguments))
		list = append(list, amqp10.Map.Of(text("source"), text(b.Source), text("destination_"+kind), text(b.Destination),
			text("binding_key"), text(b.Key), text("arguments"), convert.Map(b.Arguments, amqp10.String),
			text("location"), text(location)))
	}
	return amqp10.List.Of(list...), err
}

func (r *request) unbind(query string) error {
	found, hash, err := r.findBindings(query)
	for _, b := range found {
		if hashArguments(b.Arguments) == hash {
			return r.Unbind(r.Context(), b)
		}
	}
	return err
}
