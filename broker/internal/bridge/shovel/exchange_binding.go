package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// bindingTimeout limits AwaitBindings. It is below the default timeout of Warren's commands.
const bindingTimeout = 5 * time.Second

var errNotConnected = errors.New("it has not connected to its source yet")

// binding records whether a job has bound its exchangeQueue. Safe for concurrent use.
type binding struct {
	tried chan struct{} // closed by the first record
	once  sync.Once

	mu  sync.Mutex
	err error // of the last attempt; guarded by mu
}

func newBinding() *binding { return &binding{tried: make(chan struct{}), err: errNotConnected} }

func (b *binding) record(err error) {
	b.mu.Lock()
	b.err = err
	b.mu.Unlock()
	b.once.Do(func() { close(b.tried) })
}

// await returns the result of the last attempt, once there is one or ctx ends.
func (b *binding) await(ctx context.Context) error {
	select {
	case <-b.tried:
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// bindExchange declares and binds the shovel's exchangeQueue over a connection of its own. It precedes the
// connection to the destination, so that the queue collects messages while that is unreachable.
func (s *shovel) bindExchange() error {
	in := newInbox(s.memory, s.parameter.Vhost.Number, s.status.progress, 1)
	defer in.close()
	from, err := s.openSource(in)
	if err == nil {
		_, err = s.queue.ensure(s.draining, from)
		_ = from.close(s.draining) // it has taken no message
	}
	if !errors.Is(err, errStartOver) {
		s.queue.binding.record(err)
	}
	return sourceError(err)
}

// AwaitBindings waits until the selected shovels that read an exchange have tried to bind their queues, so
// that they receive what is published afterwards. It returns a sentence for each that has not succeeded.
func (r *Runner) AwaitBindings(ctx context.Context, selected func(*fsm.ParameterInfo) bool) (warnings []string) {
	if Refresh(r) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, bindingTimeout)
	defer cancel()
	for _, j := range *cmp.Or(r.defined.Load(), new([]*job)) {
		if j.queue == nil || !selected(&j.parameter) {
			continue
		}
		if err := j.queue.binding.await(ctx); err != nil {
			warnings = append(warnings, fmt.Sprintf("shovel %.60q misses the messages of exchange %.60q until it has bound "+
				"its queue: %v", j.parameter.Name, j.queue.from.Exchange, err))
		}
	}
	return warnings
}
