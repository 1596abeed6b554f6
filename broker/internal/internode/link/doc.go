// Package link defines the messages between the node that holds a resumable session (the holder)
// and the leader, and their encoding.
//
// [Leader] receives a holder's messages, and [Holder] the leader's. On the leader's own node the two
// sides call each other directly. Between nodes, [NewLeaderStream] and [NewHolderStream] carry the
// calls over a stream. A holder numbers its sessions, and each number is a lane of the stream, so
// the messages of one session stay in order. Lane 0 is for messages about the whole node.
//
// A link lasts for one leadership. It begins with the holder's [Report]. The holder sends nothing
// else until the leader has answered with the event [Ready].
//
// A session's operations are numbered from 1, in the order in which they are sent. An operation that
// is sent again after a leader change keeps its number.
package link
