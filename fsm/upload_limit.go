package fsm

import "github.com/warrenmq/warren/fsm/internal/base/feature"

// RefusesUpload reports whether a large body exceeds a limit of its vhost by itself. Its publish then
// fails with QueueFull if only its first part is in the log.
func (m *Machine) RefusesUpload(vhost, bytes uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := m.state.vhosts[vhost]
	return v != nil && m.state.checkUploadSize(v, bytes).Code != OK
}

func (s *state) checkUploadSize(v *vhost, bytes uint64) Result {
	if s.featureLevel < feature.OversizedUploads || bytes <= MaxInlineBody {
		return Result{}
	}
	for _, k := range [...]limitKind{limitBytes, limitStoredBytes} {
		if !v.limits.allows(k, bytes) {
			return refuse(QueueFull, "the message would exceed the limit of vhost '%s': its body has %d of at most %d bytes (%s)",
				v.name, bytes, v.limits.value(k), limitTable[k].name)
		}
	}
	return Result{}
}

// refuseIncomplete returns the result of a publish whose upload is missing or incomplete.
func (s *state) refuseIncomplete(v *vhost, p *Publish) Result {
	if total, ok := s.uploads.Declared(p); ok {
		if r := s.checkUploadSize(v, total); r.Code != OK {
			s.counters.refusedMaxBytes++
			return r
		}
	}
	return incompleteUpload(p)
}

// LargeUnwritten returns the bytes of message contents that are not in a file yet, as Bodies does,
// and how many of those belong to bodies above 4 MiB.
func (m *Machine) LargeUnwritten() (all, large uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.memory.Unwritten, m.state.memory.Large
}

func incompleteUpload(p *Publish) Result {
	return refuse(PreconditionFailed, "upload %d is incomplete", p.Upload)
}
