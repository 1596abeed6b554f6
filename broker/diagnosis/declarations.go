package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm"
)

// Declaration is a queue, exchange, binding or policy that the broker has accepted. Its methods
// return one sentence for each part that probably does not do what its author meant.
type Declaration struct {
	// Arguments holds the arguments, or a policy's definition.
	Arguments map[string]any
	// HasExchange and HasQueue look up a name in the vhost. They return true if they cannot tell.
	HasExchange, HasQueue func(name string) bool
}

var (
	queueArguments    = append(fsm.QueueArgumentNames(), "x-message-deduplication")
	exchangeArguments = []string{"alternate-exchange", "x-delayed-type", "hash-header", "hash-property",
		"x-cache-size", "x-cache-ttl", "x-cache-persistence"}
)

const dropsOldest = "reject-publish-dlx acts as drop-head on quorum queues: " +
	"a full queue removes its oldest messages; use reject-publish to refuse new ones"

// QueueWarnings checks a queue. defaultType is the type of a queue without x-queue-type, if known.
func (d Declaration) QueueWarnings(defaultType string) []string {
	warnings := slices.Concat(d.unknown(queueArguments, exchangeArguments, "exchanges"), d.deadLetters("x-"))
	kind, typed := d.text("x-queue-type")
	if !typed {
		kind = defaultType
	}
	if overflow, _ := d.text("x-overflow"); overflow == "reject-publish-dlx" && kind == "quorum" {
		warnings = append(warnings, dropsOldest)
	}
	return warnings
}

// ExchangeWarnings checks an exchange.
func (d Declaration) ExchangeWarnings() []string {
	return slices.Concat(d.unknown(exchangeArguments, queueArguments, "queues"), d.alternate())
}

// BindingWarnings checks a binding. Its other arguments are the names of headers.
func (d Declaration) BindingWarnings() (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(d.Arguments)) {
		if strings.HasPrefix(strings.ToLower(name), "x") && Misspelled(name, []string{"x-match"}) != "" {
			warnings = append(warnings, fmt.Sprintf("%s does not select how headers match: write x-match", name))
		}
	}
	return warnings
}

// PolicyWarnings checks a policy. The broker refuses its unknown keys.
func (d Declaration) PolicyWarnings(applyTo string) []string {
	warnings := slices.Concat(d.deadLetters(""), d.alternate(), d.skippedByRabbitMQ(applyTo))
	for _, name := range slices.Sorted(maps.Keys(d.Arguments)) {
		if fsm.IsWorkQueueKey(name) && (applyTo == "exchanges" || applyTo == "streams") {
			warnings = append(warnings, fmt.Sprintf("%s has no effect on %s: it is a key of work queues", name, applyTo))
		}
	}
	if overflow, _ := d.text("overflow"); overflow == "reject-publish-dlx" && applyTo != "classic_queues" {
		warnings = append(warnings, dropsOldest)
	}
	return warnings
}

func (d Declaration) text(name string) (string, bool) {
	text, ok := d.Arguments[name].(string)
	return text, ok
}

// unknown names the arguments that resemble one of own, or that belong to another kind of object.
func (d Declaration) unknown(own, foreign []string, foreignKind string) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(d.Arguments)) {
		if intended := Misspelled(name, own); intended != "" {
			warnings = append(warnings, fmt.Sprintf("%s has no effect: write %s", name, intended))
		} else if slices.Contains(foreign, name) && !slices.Contains(own, name) {
			warnings = append(warnings, fmt.Sprintf("%s has no effect: it is an argument of %s", name, foreignKind))
		}
	}
	return warnings
}

func (d Declaration) deadLetters(prefix string) []string {
	exchange, given := d.text(prefix + "dead-letter-exchange")
	key, keyed := d.text(prefix + "dead-letter-routing-key")
	const effect = "dead letters reach no queue until it is declared"
	switch {
	case exchange != "" && !d.HasExchange(exchange):
		return []string{fmt.Sprintf("the dead-letter exchange %q does not exist: %s", exchange, effect)}
	case given && exchange == "" && keyed && key != "" && !d.HasQueue(key):
		return []string{fmt.Sprintf("the dead-letter queue %q does not exist: %s", key, effect)}
	}
	return nil
}

func (d Declaration) alternate() []string {
	if name, _ := d.text("alternate-exchange"); name != "" && !d.HasExchange(name) {
		return []string{fmt.Sprintf("the alternate exchange %q does not exist: "+
			"unroutable messages are dropped until it is declared", name)}
	}
	return nil
}
