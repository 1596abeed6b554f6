// Package api checks that the released Go API still exists. It describes the public packages with one
// line per exported name, field and method. Every line of released.txt must still be printed, and
// added.txt must equal the remainder; the flag -update rewrites it.
package api
