// Package ledger keeps the receipts of namespaces, and decides whether a script that starts again
// may skip a command. It is a part of the replicated state, and obeys the rules of package
// scheduler.
//
// In this package, a command is a cell, call, set, step or loop of a user's script, and no command
// of the log. A command with a chosen ID leaves a [Receipt] in each namespace in which it takes
// effect. The receipts of a namespace form its [Ledger], like the table of applied migrations in a
// database. Work without an ID is "other work", and its changes between two receipts share one
// entry. The entries of a ledger, both receipts and those for other work, have rising positions.
//
// # Replays
//
// A script that starts again skips its commands, so the variables stay as its last start has left
// them. Such a replay is right if the script asks for the same commands in the same order, and
// nothing else has changed the variables. To know that, the ledger tracks each name (a variable or
// a declaration) through the replay. The name has a writer, which is the position of the last entry
// that has changed it. It also has a replayed writer, which it would have if the skipped commands
// had really run.
//
// Suppose that the script is "setup: x := 0", "double: x *= 2" and the loop "grow: x++". The
// receipt of grow records that x came from double. In each of these later starts, grow gets a
// [Finding], which is a reason not to skip it:
//
//	the script                            at grow
//	lacks double                          the replayed writer is setup, so double is LeftOut
//	has a new ID for double               that command has changed x in the middle of a replay
//	has a new ID for setup                it has replaced a definition that grow has used
//	has a command without an ID on x      other work has changed x
//
// A script can begin at any receipt, because a script with new IDs can follow an older one in the
// same namespaces. So a replayed writer that lies after a command is no finding by itself.
//
// # Use
//
// A [Store] has the ledgers of all namespaces. When a command runs, the scheduler calls
// [Ledger.Begin] and [Ledger.Apply], with the names that [ReadCell] has found in its source. When a
// script asks for the command again, the scheduler calls [Ledger.Check] and [Ledger.Skip]. Receipts
// leave and return with the content of their namespace ([Ledger.Restore]), and accompany it into
// forks, exports and imports ([Copy]). The reach of a command ([Store.Reach]) lists the namespaces
// outside its group that it has changed.
package ledger
