// Package units parses the integers, sizes and durations used in flags and settings. It rejects
// ambiguous input, such as 1,5GB, and never reads a leading zero as octal.
package units
