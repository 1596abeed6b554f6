// Package bodypool reuses the buffers that hold large message bodies between a socket and the log.
//
// A buffer has one owner, who may return it once nothing can read it any more. An owner in doubt
// leaves it to the garbage collector, which also frees the buffers that stay unused for two cycles.
// In tests, a returned buffer is overwritten, so that a late reader sees a corrupt body.
package bodypool
