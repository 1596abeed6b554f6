package native

// Filter selects the messages of a queue that match Key and all of Headers.
type Filter struct {
	Key     string // routing key, or topic pattern with * and #; "" matches all
	Headers []HeaderFilter
}

// HeaderFilter matches a message header. Numbers and booleans are compared in their text form.
type HeaderFilter struct {
	Name   string
	Value  string
	Exists bool // match any value, ignoring Value
}

func (f *Filter) fields(c *codec) {
	c.string(&f.Key)
	n, outer := c.list(len(f.Headers), MaxFilters, 1)
	if !c.encoding && n > 0 {
		f.Headers = make([]HeaderFilter, n)
	}
	for i := range n {
		h := &f.Headers[i]
		inner, ok := c.beginNested(3)
		if !ok {
			c.fail("missing header filter")
			return
		}
		c.string(&h.Name)
		c.string(&h.Value)
		c.bool(&h.Exists)
		c.endNested(inner)
	}
	c.endNested(outer)
}
