// Package pemfile parses certificates and private keys in the forms that other tools write. It is
// exported for Warren's own use.
//
// An error's text continues a sentence whose subject is the file, as in "is empty". It never quotes
// a key or a passphrase.
package pemfile
