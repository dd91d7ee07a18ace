// Package salvage makes a backup from the data folders of stopped nodes. It is the way back after a
// panic of the scheduler, which ends every node at the same log entry, at each start. The package
// never writes to a data folder, and contacts no node. Opening a state or a log can repair it, so
// the package opens copies in a temporary folder. It reads only the chunks in place.
//
// # What the backup contains
//
// The package begins with the most advanced state of all folders. A node applies only committed
// entries, so every state is a beginning of the one true history. It then replays the rest of the
// most up-to-date log, up to its end or to the first entry at which the scheduler panics.
//
// "Most up-to-date" has the meaning of Raft's elections: the higher term of the last entry wins,
// and then the higher index. The longest log can be the wrong one, because a deposed leader can
// have a long tail that nobody else has received.
//
// # Why no acknowledged change is missing
//
// A change is acknowledged only after its entry is committed and applied. The proof has two parts.
//
// First, the chosen log has all committed entries. Suppose that the folders include a majority of
// the voters in that log's newest configuration. None of them is more up-to-date, so its node could
// win the next election, and Raft guarantees that the winner has all committed entries. That also
// holds in the middle of a change of the members. The end of the log may never have been committed.
// Its commands have got no answer, and the winner would commit them too, so the backup can have
// them.
//
// Second, no node has applied the entry that panics, or a later one, because the scheduler is
// deterministic. So nothing from there on was acknowledged, and it does not matter whether that
// entry was committed. The backup lacks the whole entry, including the commands before the bad one,
// whose results nobody has seen. It has all earlier entries, including those that Raft has
// delivered in one batch with the bad one: their proposers got no answer, but readers could see
// their effects.
//
// # When the proof fails
//
// The backup is then still a consistent state, and [Farm.Doubt] says what can be missing.
//
//   - The folders are no majority. The other voters can have committed further entries. Even a
//     folder whose node has died at the bad entry proves nothing, since the others may run another
//     version.
//   - A folder is an old copy, which lacks entries that its node has confirmed later. It does not
//     count if the state knows a later start of the node. Nothing can reveal a copy that was made
//     since the last start, so the operator must stop the nodes before copying their folders.
//   - A folder has another instance than the member with its ID, so it does not count either. It
//     can belong to a replacement, which has never voted. A failed "farm node recover" of release
//     0.9 also leaves such a folder.
//   - This build panics at an entry that a node has applied, so the two builds differ. A folder
//     shows how far its node got by the report of its own panic, and by an index that the node
//     stores every half second. Nodes up to release 0.9 write no report. So the command also prints
//     the entry, which must be the one in the logs of the nodes.
//   - The scheduler applies an entry, and panics only when it stores the changes. A node does that
//     in its next flush, and answers clients meanwhile. The backup ends before that entry all the
//     same.
//
// If the nodes have panicked and this build does not, the replay reaches the end of the log. The
// first part of the proof is then enough.
//
// # Refusals
//
// Terms and indexes can be compared only within one history. So the package refuses folders of
// different farms, two folders of one node, and the folder of a node that the chosen log does not
// have as a member. The last rule also separates a node that "farm node recover" has made the only
// member from its lost peers, which have the same farm ID and can have higher terms.
//
// It also refuses if no folder has a chunk that the final state needs. Each chunk is on a majority
// of the voters, so the folders of a majority have all chunks unless a disk has lost some.
package salvage
