// Package completion completes command lines in bash, zsh and fish.
//
// A shell's script knows no commands. It passes the words before the cursor to the program's hidden
// command __complete, which answers from the Kong model, so an installed script never goes stale.
//
// A flag or argument completes to the values in its enum tag, or in its values tag if Kong does not
// validate it. It completes to paths if its placeholder, name or type says that it takes one.
package completion
