// Package faults tests a whole node against disk faults. Each file operation of a scripted history
// fails once in each possible way, and each byte of the data directory is corrupted once. The tests
// run in virtual time on in-memory disks.
package faults
