// Package copies keeps the large chunks of a farm as files on its nodes. The log and the state
// carry only their hashes. The package never decides which chunks the farm needs: that is in the
// state.
//
// Each node has one [Keeper], which keeper.go starts. A chunk is "lacking" on a node if the state
// expects a file for it, but the node has no intact file. It is "lost" if no node has such a file.
//
// # Invariants
//
//  1. Before the leader proposes a chunk, a majority of the voters has its file on disk
//     (upload.go).
//  2. A node removes a file only if the state lacks the chunk, and if no upload that has counted
//     this copy can still commit (sweep.go).
//  3. A change of the voters leaves each chunk on a majority of the new voters (members.go).
//  4. A node checks the checksum or the hash of each file that it reads. It fetches the chunks that
//     it lacks or finds damaged from the other nodes (inventory.go, fetch.go).
//  5. A hash in the state is no proof of a file. The leader looks at its disk before it tells a
//     sender that the farm has a chunk, so sending the same bytes again repairs a loss (lost.go).
//
// So each chunk of the state is on a majority of the voters, and survives the loss of any minority
// of disks.
//
// # Upload indexes and the low-water mark
//
// Between storing and committing, a file looks like one that nobody needs. No timer can tell them
// apart, because a command can be delayed for any time. So the log decides. An upload has an upload
// index: the index that the leader had applied when the upload began. The state has a low-water
// mark, and refuses lower upload indexes. A node that stores a file promises to keep it until the
// low-water mark has passed the upload index. If its state then lacks the chunk, that upload has
// failed for good, or its chunk was removed later.
//
// Promises are only in memory. After a start, a node asks the leader for its index. No earlier
// upload index is higher, so the node treats that index as a promise for all its files.
//
// A node that waits for the low-water mark asks the leader to raise it. The leader keeps the
// low-water mark below its own running uploads. To change the voters, it pauses uploads and raises
// the low-water mark above all upload indexes, also those of earlier leaders. No upload can then
// commit with a majority of the old voters.
//
// # Elsewhere
//
// Package values chooses between the log and a file, and the scheduler's package blobs has the
// sizes and the low-water mark. A snapshot has no files, and a backup has them after its snapshot
// (fsm/backupchunks.go). The nodes of a local farm link each other's files (siblings.go), and
// localfarm/tidy.go raises the low-water mark before they stop, so that they can remove unused
// files. Clients and workers of a local farm write and read the files themselves (local.go).
package copies
