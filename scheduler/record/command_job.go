package record

import "farm/internal/base/wire"

// OpenJob creates a job. Tasks that are submitted with its ID belong to it. If Fold is set,
// each task of the job that succeeds also creates a fold task in the namespace Fold.
type OpenJob struct {
	ID      string
	Body    []byte // data that workers need to run the tasks of the job; Step does not read it
	Fold    string // namespace of the fold function, or empty
	Ordered bool   // folds results in the order of the inputs, and each task has a Span; needs the level OrderedFolds
	// Work is the kind of its tasks as in TaskOptions, and Attached has what they inherit. Both
	// need the level StatedKinds.
	Work     string
	Attached *Attachments
	// Guarded gives the job a FoldGuard. Variables are those that the code of its fold declares.
	// Both need the level GuardedFolds.
	Guarded   bool
	Variables []string
	// Earlier makes the job a stage of a pipeline. It needs the level StagedJobs.
	Earlier []EarlierJob
}

// AppendTo implements Command.
func (c *OpenJob) AppendTo(b []byte) []byte {
	b = c.appendExtension(b)
	if c.Guarded {
		b = AppendStrings(append(b, cmdGuarded), c.Variables)
	}
	if c.Work != "" || c.Attached != nil {
		b = c.Attached.append(wire.AppendString(append(b, cmdJobWork), c.Work))
	}
	if c.Ordered {
		b = append(b, cmdOpenOrdered)
	} else {
		b = append(b, cmdOpenJob)
	}
	b = wire.AppendString(b, c.ID)
	b = wire.AppendBytes(b, c.Body)
	return wire.AppendString(b, c.Fold)
}

// SealJob ends the submission of a job. Total is the number of tasks that the client submitted.
type SealJob struct {
	ID    string
	Total uint64
	// Inputs, if not 0, is compared in place of Total. It needs the level WholeJobs.
	Inputs uint64
}

// AppendTo implements Command.
func (c *SealJob) AppendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(append(appendCount(b, c.Inputs), cmdSealJob), c.ID), c.Total)
}

// CancelJob seals a job and cancels its tasks.
type CancelJob struct{ ID string }

// AppendTo implements Command.
func (c *CancelJob) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdCancelJob), c.ID)
}
