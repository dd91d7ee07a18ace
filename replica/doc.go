// Package replica implements a node of a farm. A node stores a copy of the log and the state,
// and answers clients. The leader also gives tasks to workers. Clients can call any node: a
// follower forwards their calls to the leader. The package is not meant for users.
//
// The leader remembers some facts that are not in the log: which workers are connected, which
// instructions it has sent them, and which clients wait for which results. These facts can be
// lost at any time. A new leader rebuilds them from the state and from the messages of the
// workers that connect to it.
//
// Type Node creates the parts of a node, and starts and stops them in order. The parts are the
// packages below replica/internal:
//
//   - folder is the data folder. store gives the other parts the log and the state, and raftstore
//     adds what only a real node has: the members of Raft, and the files.
//   - copies keeps the chunks of large values that are stored as files beside the log.
//   - peers connects to the other nodes, and membership keeps the cluster together.
//   - security recognises callers and checks their rights.
//   - route receives each request, and passes it to a part of this node or to the leader.
//   - service carries out the calls of clients, and dispatch serves the streams of workers. Both
//     use values for the content of namespaces, and watch for live output.
//   - backups sends backups, and web is the HTTP listener.
//
// A node never runs user source.
//
// # The floor
//
// A node serves only when its state has reached record.FloorLevel, the lowest feature level that
// this release supports. Below that it replays its log and votes. A leader has always reached the
// floor, so the parts never ask for a lower level. The files floor.go in this package, in
// membership and in route have the rules.
//
// # A node that is behind
//
// The state of any node can lack acknowledged changes. So a final refusal comes only from the log,
// or from a state that has passed a read barrier since the request arrived:
//
//   - A read always passes a barrier first (answerReads in route).
//   - A call that the leader refuses before the log starts again after a barrier (Call.Fail in
//     route).
//   - A write that can succeed without a command calls Router.AwaitCurrent first.
//   - The checks of workers and watches use Store.Check.
//   - For a new token, a backup or /readyz, any node waits until it has applied as much as the
//     leader (LeaderApplied in peers).
//
// Reads that accept a stale answer, and the answers to an Offer of chunks, have no barrier. So they
// never prove that something does not exist. behind_test.go holds nodes back with the failpoint
// log.before-apply.
package replica
