package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/tables/annotation"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
	"github.com/warrenmq/warren/fsm/store"
)

// MaxAnnotationBytes limits the encoded annotations of one message; see Annotate.
const MaxAnnotationBytes = annotation.MaxMessageBytes

func (q *queue) annotationKey(sequence uint64) annotation.Key {
	return annotation.Key{Queue: q.number, Sequence: sequence}
}

func (q *queue) takesAnnotations() bool { return q != nil && q.stream == nil && !q.isDelayQueue() }

func (s *state) applyAnnotate(c *Annotate) Result {
	q := s.queues[c.Queue]
	if !q.takesAnnotations() {
		return Result{}
	}
	metadata, live := q.messages.MetadataSize(c.Sequence)
	if !live || uint64(q.messages.Deliveries(c.Sequence)) != c.DeliveryCount {
		return Result{}
	}
	var ignored []string
	if s.featureLevel >= feature.WorkQueues { // they would act when a shovel publishes the message
		ignored = []string{delayid.Header, delayid.CancelHeader}
	}
	fields := annotation.Merge(s.annotations.Get(q.annotationKey(c.Sequence)), c.Fields, q.vhost.usage.headers, ignored...)
	if len(fields) == 0 {
		return Result{}
	}
	if err := s.putAnnotations(q, c.Sequence, fields, metadata); err != nil {
		return refuse(ContentTooLarge, "%v", err)
	}
	return Result{}
}

// putAnnotations stores a message's annotations until it leaves q.
func (s *state) putAnnotations(q *queue, sequence uint64, fields []byte, metadata int) error {
	if err := s.annotations.Put(q.vhost.number, q.annotationKey(sequence), fields, metadata); err != nil {
		return err
	}
	s.watchRemoval(q, sequence)
	return nil
}

// watchRemoval drops a message's annotations and its count of failures when it leaves q.
func (s *state) watchRemoval(q *queue, sequence uint64) {
	q.messages.Watch(sequence, func(removed uint64) {
		s.annotations.Remove(q.annotationKey(removed))
		s.failures.Remove(q.annotationKey(removed))
	})
}

// annotationsOf returns the annotations of each of some messages of q, or nil if q has none.
func (s *state) annotationsOf(q *queue, messages []Message) [][]byte {
	if !q.messages.HasWatched() {
		return nil
	}
	list := make([][]byte, len(messages))
	for i := range messages {
		list[i] = s.annotations.Get(q.annotationKey(messages[i].Sequence))
	}
	return list
}

// mergeAnnotations adds a result of annotationsOf to the loaded messages. It needs no lock.
func mergeAnnotations(messages []Message, annotations [][]byte) {
	for i, fields := range annotations {
		if fields != nil {
			messages[i].Properties = annotation.Apply(messages[i].Properties, fields)
		}
	}
}

type annotationsSection struct {
	Annotations []annotation.Image // from version 19, followed by the entries of state.failures
}

func (i *annotationsSection) capture(v *saver) {
	i.Annotations = append(v.annotations.Images(), v.failures.Images()...)
}

func (i *annotationsSection) renumber(by offsets) {
	for n := range i.Annotations {
		i.Annotations[n].Queue += by.object
	}
}

func (i *annotationsSection) load(l *loader) error {
	for _, a := range i.Annotations {
		q := l.newQueues.find(a.Queue) // anyQueue finds a draining queue only by its messages
		if !q.takesAnnotations() || !l.loadAnnotation(q, a) {
			return fmt.Errorf("%w: message %d of queue %d has invalid annotations", store.ErrManifest, a.Sequence, a.Queue)
		}
	}
	return nil
}

// loadAnnotation adds an entry to its table, and reports whether it is valid.
func (s *state) loadAnnotation(q *queue, a annotation.Image) bool {
	if n, ok := annotation.ParseCounts(a.Fields); ok {
		return max(n.Failures, n.Unseen) <= msgstore.MaxDeliveryCount && s.putCounts(q, a.Sequence, n) == nil
	}
	return annotation.Valid(a.Fields) && s.putAnnotations(q, a.Sequence, a.Fields, 0) == nil
}

// checkMessages returns an error unless the annotated messages of a verified image exist.
func (i *annotationsSection) checkMessages(queues map[uint64]*msgstore.Queue) error {
	for _, a := range i.Annotations {
		if next, ok := queues[a.Queue].NextStored(a.Sequence); !ok || next != a.Sequence {
			return imagecheck.Missing("queue", a.Queue, "annotated message", a.Sequence)
		}
	}
	return nil
}
