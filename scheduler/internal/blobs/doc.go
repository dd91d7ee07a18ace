// Package blobs keeps the data that is too large for one record: large variables and results,
// programs, attached files and output files. It also keeps the checkpoints of tasks.
//
// Such a value consists of chunks, which a manifest lists by their hashes. Values share equal
// chunks. The [Store] has two layers:
//
//   - [ChunkStore] counts the references to each chunk. Items, undo records, waiting patches and
//     large results pin chunks directly.
//   - [FileStore] counts the references to whole values: programs, attached files and output files.
//     It pins the chunks of a value once, however many tasks, jobs and schedules hold that value.
//
// A value gets into the state in three steps. A client or worker sends its chunks ([Store.Upload]),
// each of which a lease keeps for some minutes. A command then names the manifest, and a rule
// checks that the chunks exist and fit ([Store.AdmitAttachments], [ChunkStore.DeltaExists]). Only
// after all checks of that command have passed does the rule add references ([Store.Hold],
// [ChunkStore.Pin]), because a reference to a missing chunk is a panic.
//
// A chunk that loses its last reference remains until the end of the command, which can pin it
// again. The scheduler then calls [ChunkStore.RemoveOrphans].
//
// The package only counts references. It does not know who holds a value, and never looks into one.
// [ChunkStore], [FileStore] and [Checkpoints] each list their records.
package blobs
