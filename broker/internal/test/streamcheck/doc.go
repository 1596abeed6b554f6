// Package streamcheck runs clients of the binary stream protocol against a cluster under faults, and
// checks what they observe. The simulation and chaos runs share it.
//
// Named publishers write messages and sub-batches to the partitions of a super stream. After a
// reconnect, they repeat every entry without a confirm. A group reads the super stream and stores its
// offsets, and other readers continue where they were. All clients also move between nodes at random.
// The checks are:
//
//   - Each entry is stored exactly once, whole and in order, and a confirmed one is never lost.
//   - A publisher's sequence covers its confirmed entries, and none that it has not sent.
//   - Every reader sees the same message at an offset, and skips none.
//   - The group receives every message, and only while a member is active. It receives one twice only
//     if a fault has ended the connection of one of the two members.
//   - A member receives nothing that was published after another had taken over, and a reader nothing
//     that was published after its user had lost access.
//   - A stream that is deleted under a consumer, and declared again, continues its offsets.
//   - No connection ends with a Close, after which clients do not reconnect.
//
// The caller judges the connections that the broker closed.
package streamcheck
