package route

// ListKind names one of the three lists that contain a binding.
type ListKind int

// The kinds of lists.
const (
	InSource      ListKind = iota // all bindings of the source exchange
	InDestination                 // all bindings that lead to the destination queue or exchange
	InIndex                       // the source's bindings with the same key, pattern or criteria, or by hash
	listKinds
)

// Positions holds a binding's index in each of its lists.
type Positions [listKinds]int

// Binding is a pointer to a binding, which stores its own positions.
type Binding interface{ Positions() *Positions }

// List is an unordered list of bindings.
type List[B Binding] []B

// Add appends b, which must not be in another list of this kind.
func (l *List[B]) Add(b B, kind ListKind) {
	b.Positions()[kind] = len(*l)
	*l = append(*l, b)
}

// Remove removes b, which must be in the list, in constant time.
func (l *List[B]) Remove(b B, kind ListKind) {
	old, at, last := *l, b.Positions()[kind], len(*l)-1
	old[at] = old[last]
	old[at].Positions()[kind] = at
	clear(old[last:])
	*l = old[:last]
}
