// Package connio bounds the memory that client connections use in the broker.
//
// An Outgoing buffers the data to be written to a connection, Requests queues a channel's requests
// that wait for the log, and a ReplyBudget bounds the direct replies that wait for a socket. Each
// limits its own connection and charges a Budget that all connections share. Every connection may
// use a small minimum even when the shared budget is exhausted, so slow clients cannot starve the
// others. Bodies above LargeBody have no such minimum: a Pool admits them in turn, and an Outgoing
// writes them by reference.
//
// An Outgoing and Requests each have a goroutine only while they have work; a Worker does that for
// any loop. No other lock is taken while one of this package is held, except a Pool's.
// Pending.AppendPending, Large.Unwanted and the functions passed to Append run under the Outgoing's
// lock.
package connio
