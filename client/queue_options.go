package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"
)

// Retry says how a [Queue] redelivers a message that a consumer has requeued. Fields with a zero
// value are not set, so by default a message is redelivered at once and without a limit, unless a
// policy or the queue's type says otherwise.
type Retry struct {
	// MaxDeliveries limits the deliveries of a message, including the first. If the last one fails,
	// the message is dead-lettered or dropped. It sets x-delivery-limit to MaxDeliveries-1.
	MaxDeliveries int
	// Delay is the wait before the first retry (x-delayed-retry-min).
	Delay time.Duration
	// Multiplier, from 1 to 1,000, makes each wait this many times the previous one. Without it,
	// each wait is longer by Delay (x-delayed-retry-multiplier).
	Multiplier int
	// MaxDelay is the longest wait (x-delayed-retry-max).
	MaxDelay time.Duration
}

// DeadLetter says where a [Queue] sends the messages that are rejected, expire, or exceed its
// delivery or length limit. Set either Queue or Exchange. [Channel.DeclareQueue] returns
// [ErrNotFound] if that destination does not exist, because the broker would drop the messages.
type DeadLetter struct {
	Queue      string // receives the messages directly, through the default exchange
	Exchange   string // routes the messages
	RoutingKey string // with Exchange, replaces each message's routing key
}

const (
	deadLetterExchangeName = "x-dead-letter-exchange"
	deadLetterKeyName      = "x-dead-letter-routing-key"
)

// addArguments adds the queue arguments that r stands for.
func (r Retry) addArguments(all map[string]any) error {
	switch {
	case r.MaxDeliveries < 0 || r.Delay < 0 || r.Multiplier < 0 || r.MaxDelay < 0:
		return errors.New("the fields of Retry must not be negative")
	case r.Delay == 0 && (r.Multiplier != 0 || r.MaxDelay != 0):
		return errors.New("the Multiplier and MaxDelay of Retry need a Delay")
	case r.MaxDelay != 0 && r.MaxDelay < r.Delay:
		return errors.New("the MaxDelay of Retry is shorter than its Delay")
	}
	if r.MaxDeliveries > 0 {
		all["x-delivery-limit"] = r.MaxDeliveries - 1
	}
	if r.Delay > 0 {
		all["x-delayed-retry-min"] = r.Delay
	}
	if r.Multiplier > 0 {
		all["x-delayed-retry-multiplier"] = r.Multiplier
	}
	if r.MaxDelay > 0 {
		all["x-delayed-retry-max"] = r.MaxDelay
	}
	return nil
}

// addArguments adds the queue arguments that d stands for.
func (d DeadLetter) addArguments(all map[string]any) error {
	switch {
	case d.Queue != "" && d.Exchange != "":
		return errors.New("set either the Queue or the Exchange of DeadLetter")
	case d.RoutingKey != "" && d.Exchange == "":
		return errors.New("the RoutingKey of DeadLetter needs an Exchange; to name a queue, set Queue instead")
	case d.Queue != "":
		all[deadLetterExchangeName], all[deadLetterKeyName] = "", d.Queue
	case d.RoutingKey != "":
		all[deadLetterExchangeName], all[deadLetterKeyName] = d.Exchange, d.RoutingKey
	case d.Exchange != "":
		all[deadLetterExchangeName] = d.Exchange
	}
	return nil
}

// arguments returns all arguments of the queue in a new map.
func (q *Queue) arguments() (map[string]any, error) {
	all := map[string]any{}
	if err := errors.Join(q.Retry.addArguments(all), q.DeadLetter.addArguments(all)); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPreconditionFailed, err)
	}
	if len(all) > 0 && fmt.Sprint(q.Arguments["x-queue-type"]) == "stream" {
		return nil, fmt.Errorf("%w: a stream has neither Retry nor DeadLetter", ErrPreconditionFailed)
	}
	for name := range q.Arguments {
		if name == deadLetterExchangeName || name == deadLetterKeyName {
			if q.DeadLetter != (DeadLetter{}) {
				return nil, fmt.Errorf("%w: both DeadLetter and Arguments (%s) are set", ErrPreconditionFailed, name)
			}
		} else if _, twice := all[name]; twice {
			return nil, fmt.Errorf("%w: both Retry and Arguments set %s", ErrPreconditionFailed, name)
		}
	}
	maps.Copy(all, q.Arguments)
	return all, nil
}

// prepareQueue validates q, checks that the destination of its dead letters exists, and returns its
// encoded arguments.
func (ch *Channel) prepareQueue(ctx context.Context, q *Queue) ([]byte, error) {
	all, err := q.arguments()
	if err != nil {
		return nil, err
	}
	encoded, err := encodeSettings(all)
	if err != nil || q.Passive {
		return encoded, err
	}
	switch d := q.DeadLetter; { // passive declarations need no permission
	case d.Exchange != "":
		err = ch.DeclareExchange(ctx, Exchange{Name: d.Exchange, Passive: true})
	case d.Queue != "" && d.Queue != q.Name:
		_, err = ch.DeclareQueue(ctx, Queue{Name: d.Queue, Passive: true})
	}
	switch {
	case errors.Is(err, ErrNotFound):
		return nil, fmt.Errorf("declare the destination of the dead letters before queue %q: %w", q.Name, err)
	case errors.Is(err, ErrResourceLocked): // the queue exists, and is exclusive to another connection
		return encoded, nil
	}
	return encoded, err
}
