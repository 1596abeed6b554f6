// Package doctor checks a host before a node starts.
//
// It measures, and package diagnosis judges. The checks change no data, and contact only the
// addresses that they are given.
//
// Every goroutine is waited for, except a disk probe that outlasts its context, because a hung
// system call cannot be interrupted.
package doctor
