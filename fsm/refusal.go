package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
)

func refuse(code Code, format string, arguments ...any) Result {
	return command.Refuse(code, format, arguments...)
}

func noVhost(number uint64) Result {
	return refuse(NotFound, "no virtual host with number %d: it was deleted", number)
}

func noExchange(v *vhost, name string) Result {
	return refuse(NotFound, "no exchange '%s' in vhost '%s'", name, v.name)
}

func noQueue(v *vhost, name string) Result {
	return refuse(NotFound, "no queue '%s' in vhost '%s'", name, v.name)
}

func deletedQueue(number uint64) Result {
	return refuse(NotFound, "no queue with number %d: it was deleted", number)
}

func locked(v *vhost, name string) Result {
	return refuse(ResourceLocked, "cannot obtain exclusive access to locked queue '%s' in vhost '%s'. It could be originally declared on another connection or the exclusive property value does not match that of the original declaration.", name, v.name)
}

func onDefaultExchange() Result {
	return refuse(AccessRefused, "operation not permitted on the default exchange")
}

func inequivalent(argument, kind, name string, v *vhost, received, current any) Result {
	return refuse(PreconditionFailed, "inequivalent arg '%s' for %s '%s' in vhost '%s': received %v but current is %v",
		argument, kind, name, v.name, received, current)
}

// quoted formats a value in single quotes, as RabbitMQ's declaration errors do.
func quoted(v any) string { return fmt.Sprintf("'%v'", v) }

// maxArgumentBytes limits the encoded arguments of a queue, exchange or binding.
const maxArgumentBytes = 128 << 10

// checkNames refuses names that are too long and arguments that are too long or malformed.
func checkNames(arguments []byte, names ...string) Result {
	for _, name := range names {
		if len(name) > MaxNameBytes {
			return refuse(PreconditionFailed, "a name of %d bytes is longer than %d", len(name), MaxNameBytes)
		}
	}
	if len(arguments) > maxArgumentBytes {
		return refuse(PreconditionFailed, "arguments of %d bytes are longer than %d", len(arguments), maxArgumentBytes)
	}
	if _, ok := table.Parse(arguments, nil); !ok {
		return refuse(PreconditionFailed, "the arguments are not a field table")
	}
	return Result{}
}
