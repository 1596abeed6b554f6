package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/command"
)

func refuse(code Code, format string, arguments ...any) Result {
	return command.Refuse(code, format, arguments...)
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

// quoted formats a value in single quotes, as RabbitMQ's declaration errors do.
func quoted(v any) string { return fmt.Sprintf("'%v'", v) }

func incompleteUpload(p *Publish) Result {
	return refuse(PreconditionFailed, "upload %d is incomplete", p.Upload)
}
