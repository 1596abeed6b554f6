// Package shovel tests shovels between whole clusters, in virtual time.
package shovel
