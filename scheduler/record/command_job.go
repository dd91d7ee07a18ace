package record

import "farm/internal/base/wire"

// OpenJob creates a job. Tasks that are submitted with its ID belong to it. If Fold is set,
// each task of the job that succeeds also creates a fold task in the namespace Fold.
type OpenJob struct {
	ID   string
	Body []byte // data that workers need to run the tasks of the job; Step does not read it
	Fold string // namespace of the fold function, or empty
	// Ordered makes the job fold its results in the order of the inputs. Each task then has
	// TaskOptions.Span, the range of its inputs. It needs the level OrderedFolds.
	Ordered bool
	// Work is the kind of its tasks as in TaskOptions. Attached has the program and the shared
	// files that these tasks inherit. Both need the level StatedKinds.
	Work     string
	Attached *Attachments
	// Guarded gives the job a FoldGuard, by which it notices that another job has changed the
	// variables of its fold. Variables are the variables that the code of the fold declares. Both
	// need the level GuardedFolds.
	Guarded   bool
	Variables []string
	// Earlier names the jobs that this job waits for or takes its inputs from. It makes the job a
	// stage of a pipeline, and needs the level StagedJobs.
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
