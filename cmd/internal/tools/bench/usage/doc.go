// Package usage reports the CPU time, resident memory and disk writes of local processes. It reads
// /proc, and returns errors on systems other than Linux.
package usage
