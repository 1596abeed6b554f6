// Package pattern matches names against regular expressions in RE2 syntax, extended with the
// look-ahead and look-behind assertions of PCRE.
//
// Matching never backtracks and takes time proportional to the length of the name times the size of
// the compiled pattern, so it may run while a log entry is applied. Package regexp matches every
// small pattern that it accepts. For the others, each assertion becomes a program of its own, and one
// pass over the name finds all positions at which that assertion holds.
//
// Replicas must agree on which patterns are valid and on what they match. A change to the syntax or
// to a limit therefore needs a new feature level.
package pattern
