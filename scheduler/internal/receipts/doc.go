// Package receipts lets a script start again without repeating its work. It connects the tasks,
// steps and loops of a farm to the receipts in their namespaces. It is a part of the replicated
// state, and obeys the rules of package scheduler.
//
// An ID lives where its effect lives. A client's cell, call, set, step or loop with a chosen ID
// leaves a receipt in each namespace of its group, in the same commit as its effect. This package
// calls such work a command; it is not a command of the log. The task expires after a week, but the
// receipt goes only with the effect. For example, a script submits "x := 0" with the ID setup, and
// starts again a month later. The receipt answers that submission, and x keeps its value. If the
// user has removed the namespace meanwhile, the receipt is gone too, and the cell runs again.
//
// The namespaces of the group are its members, and the first one is the home of the command. A step
// without rounds is a plain step.
//
// The messages, timers and writes of a command count as its work. Outside its group they leave
// receipts too. With these, the command knows whether an effect has outlived the removal of its own
// namespaces, and would happen twice.
//
// # How it differs from package ledger
//
// Package [farm/scheduler/internal/ledger] is the data structure, and this package has the rules
// that use it:
//
//	          ledger                                receipts
//	knows     names, keys, positions and checksums  tasks, steps, loops, tokens and feature levels
//	stores    the receipts of each namespace        only the progress of the adoption (record "Ia")
//	decides   whether the variables of a namespace  which work gets a receipt, and whether a command
//	          still fit one of its receipts         is skipped, runs again or is refused
//	returns   a ledger.Finding                      a record.Result, with words and advice for users
//	lies      below package record                  above all other components
//
// So a new way to compare receipts, or a new field of one, belongs in ledger. A new kind of work
// that leaves receipts, or a new refusal, belongs here. [Book] has the only ledger.Store of the
// state, and nothing else changes a ledger.
//
// The receipts of State.Receipt are unrelated to both packages. They are notes that make HTTP
// requests repeatable.
//
// # When the scheduler calls it
//
// The rules of package scheduler call a [Book] at three moments:
//
//   - Before new work, they ask it. [Book.AnswerTask] answers the submission of a task.
//     [Book.ReplayOf] returns a [Replay], which does so for a step or loop.
//   - While work takes effect, they tell it: [Book.BeforeChange], [Book.AttributeSubtask],
//     [Book.RecordSuccess] and [Book.SaveRounds].
//   - When content is replaced or removed, the receipts go along: [Book.BeforeRestoreOrFork],
//     [Book.AfterImport], [Book.BeginUndo] and [Book.Clear].
//
// [Book.AdoptWork] gives receipts to the work that has run before the level NamespaceReceipts.
//
// The package never changes an item, and never starts or assigns a task. It does revive and remove
// finished tasks and the records of steps, which are only a cache of their receipts.
package receipts
