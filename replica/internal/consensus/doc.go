// Package consensus replicates a log of commands among the members of a cluster and applies it to a
// state machine. It wraps hashicorp/raft and prevents the library's known problems. It is not meant
// for users.
//
// A [Raft] proposes commands and returns the state machine's result for each one. Many commands
// share one log entry, and therefore one fsync and one round trip. A Raft also provides
// linearizable reads and reports leadership.
//
// In the comments of this package, "raft" is the library, and "the state" is the content of the
// state machine on disk, which also serves as raft's only snapshot. "Stable values" are the term
// and the vote. raft.go shows the layers around raft.
//
// # Assumptions
//
//   - The disk keeps what fsync has confirmed, or reports an error.
//   - The network may lose, delay, repeat and reorder messages.
//   - A process may pause at any instruction for any time.
//   - Peers are trustworthy. Without a [Guard], the raft port has no authentication.
//
// Clocks may differ. Safety does not depend on time: reads count messages instead.
//
// # Guarantees
//
//   - After an error of the log or the stable store, the process ends. raft itself would only
//     step down and log the error, and its state would then be unclear.
//   - An entry with a wrong checksum is never returned from disk.
//   - A command that was possibly committed is never reported as refused. Its error is
//     [ErrUnknown].
//   - A slow reader of [Raft.Leadership] never blocks raft.
//
// # Differences from plain hashicorp/raft
//
//   - raft's main loop handles heartbeats. By default the goroutine of the connection handles
//     them, which races with the main loop (see ackTransport.SetHeartbeatHandler). While that
//     loop is busy with entries or a snapshot, the transport confirms only the current term (see
//     busy.go).
//   - A node votes for candidates that joined while it was away (see inbound.passCandidate).
//   - A snapshot ends if its sender or receiver stands still (see snapshotData and scaledConn).
//   - VerifyLeader only triggers heartbeats, and its result is ignored, because it counts answers
//     to messages that were sent before the call (see readRounds).
//   - trackingFSM counts applied entries, because raft's AppliedIndex counts entries before the
//     state machine has applied them.
//   - A future of raft may never answer after a shutdown. So nothing waits only for a future, and
//     Shutdown lets all futures answer before it stops raft.
//   - raft-wal, bbolt and raft cannot start after some crashes. The folder is repaired before they
//     open it (see repairTail, boltfile and prepareStart).
//   - Errors and stalls of the disk end the process, and entries and votes have checksums (see
//     guardedStore).
//   - The log is limited by bytes as well as by entries (see cut.go). A leader keeps the entries
//     that a follower needs after a snapshot (see outbound), and a follower works with a log of any
//     length (see inbound).
//   - A pipeline ends after a refusal, where raft's own could block for ever (see pipeline).
//   - A leader writes commands while its followers do, instead of before (see overlap).
package consensus
