// Package fsm is the replicated state machine. It gives the commands of raft's log entries to the
// scheduler, and it keeps the scheduler's records on disk. It is not meant for users.
//
// # Writing
//
// A log entry carries the leader's time and one or more commands. [Machine.ApplyBatch] gives the
// commands to the scheduler one by one. When it returns, their effect is in memory. The records
// that have changed since the last flush are a generation. A background goroutine, the flusher,
// writes each generation to disk later: it freezes the records, writes them in one synced bbolt
// transaction together with the index that they reach, and starts again. Until then the log
// protects them. Therefore:
//
//   - The state on disk is always the state at exactly one index. When raft replays an entry at or
//     below that index, the machine skips it.
//   - Persist returns when everything up to the snapshot's index is on disk. Only then may raft
//     delete log entries.
//   - A read looks in three layers: the records changed since the last freeze, the frozen records,
//     and the file.
//
// The memory of a flush has a limit, which follows the memory of the process. A flush begins early
// at half of that limit, and at the limit the next entry waits for the disk.
//
// New records fill the space that removed ones have left in the file. [Machine.Shrink] returns that
// space to the file system if it is most of the file.
//
// # Guarantees
//
// The state, its hash, the chain hash (a rolling hash of all applied entries) and the bytes of a
// snapshot depend only on the log. They do not depend on the batches in which raft delivers
// entries, on the times of flushes, on crashes, or on installed snapshots. Each record is stored
// sealed, with a checksum over its key and value, and each read verifies that checksum. The machine
// writes to a file only after it has checked bbolt's own data in it.
//
// # Failures
//
// The machine never continues after an error that could make its state wrong. It calls
// [MachineOptions.Fatal], which ends the process, if the disk reports an error, if a commit hangs,
// or if a stored record does not match its checksum.
//
// It does the same if the scheduler panics, or cannot decode a committed entry. That is a bug and
// no damage, so it has an error and an exit code of its own (problem.BugError). The state stays
// locked until the process has ended, so no reader and no flush sees a part of that entry. Package
// replica/internal/salvage then saves all earlier entries.
//
// The package opens no network connections and proposes no commands. It reads a clock only to
// decide when to flush.
package fsm
