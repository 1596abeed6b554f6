package store

import "unsafe"

// aliasString returns a string that shares b's memory, so b must never change. It saves a copy of
// each record's exchange and routing key, which sit in the buffer that the record's body keeps
// alive anyway.
func aliasString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
