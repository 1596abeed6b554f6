// Package clientsession lets a native client continue its session under the next leader (rule 33).
// Such a client reports its own consumers and deliveries, as a holder does, but is not trusted.
//
// A Record keeps a session's replicated record current: the digest of the client's secret, and the
// sources, which are the queues that the session receives from. Each Source has a random key, with
// which it issues a ticket for every delivery. Deliveries themselves are never logged.
//
// A new leader creates an Absent from the records. It holds each source's queue until all its
// clients have returned or are late, and then removes the sources of the late ones before it
// delivers again. A client that returns in time keeps the deliveries whose tickets are valid. Its
// sources then get new keys, so that a ticket that it did not present is worthless afterwards.
//
// A client that returns to the same leader still has its session. A Comparison then tells which of
// the session's consumers and deliveries the client knows of.
//
// Only Absent.Run blocks. No lock of this package is held during a call into a dispatcher.
package clientsession
