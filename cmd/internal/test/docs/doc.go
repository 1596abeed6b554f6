// Package docs tests the README and the manual: their command-line examples and their links.
//
// The commands in a page's ```sh blocks run in order and must succeed. A trailing "# prints TEXT"
// requires TEXT in the output. On such a page, the "$ " lines of ```console blocks run too, and must
// print exactly the lines below them. Warren commands in other blocks are checked only for valid
// flags.
//
// In the README and the manual, only docs/upgrading.md may name a release or a feature level.
package docs
