package record

import "farm/internal/base/wire"

// OpenJob creates a job. Tasks that are submitted with its ID belong to it. If Fold is set, each
// task of the job that succeeds also creates a fold task, which adds its results to the variables
// of the namespace Fold.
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
	Shape   Shape // another one than Paired needs the level ShapedStages

	// PlansFold gives an ordered and guarded job a FoldPlan. It needs the level PlannedFolds.
	PlansFold bool
}

// AppendTo implements Command.
func (c *OpenJob) AppendTo(b []byte) []byte {
	// The optional fields come first, each behind its prefix.
	b = c.appendExtension(b)
	if c.Guarded {
		b = AppendStrings(append(b, cmdGuarded), c.Variables)
	}
	if c.Work != "" || c.Attached != nil {
		b = append(b, cmdJobWork)
		b = wire.AppendString(b, c.Work)
		b = c.Attached.append(b)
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

// Options returns options with the kind of the job's tasks.
func (c *OpenJob) Options() *TaskOptions { return &TaskOptions{Work: c.Work} }

// decodeJobWork decodes the kind and the attachments of a job, and the OpenJob to which they
// belong.
func decodeJobWork(r *wire.Reader) (Command, error) {
	work, attached, cmdType := r.String(), ReadAttachments(r), r.Byte()
	isEmpty := work == "" && attached == nil
	isOpenJob := cmdType == cmdOpenJob || cmdType == cmdOpenOrdered
	if isEmpty || !isOpenJob {
		return nil, wire.ErrCorrupt
	}
	c := readSimpleCommand(cmdType, r).(*OpenJob)
	c.Work, c.Attached = work, attached
	return c, r.Err()
}

// decodeGuarded decodes the variables of a fold, and the OpenJob to which they belong.
func decodeGuarded(r *wire.Reader) (Command, error) {
	variables, cmdType := ReadStrings(r), r.Byte()
	if cmdType != cmdOpenJob && cmdType != cmdOpenOrdered && cmdType != cmdJobWork {
		return nil, wire.ErrCorrupt
	}
	cmd, err := DecodeCommandOfType(r, cmdType)
	if err != nil {
		return nil, err
	}
	c := cmd.(*OpenJob)
	c.Guarded, c.Variables = true, variables
	return c, nil
}

// SealJob ends the submission of a job. Total is the number of tasks that the client submitted.
type SealJob struct {
	ID    string
	Total uint64
	// Inputs, if not 0, is the number of inputs that the client submitted. Step then compares the
	// inputs of the job with it, and ignores Total. It needs the level WholeJobs.
	Inputs uint64
}

// AppendTo implements Command.
func (c *SealJob) AppendTo(b []byte) []byte {
	b = appendCount(b, c.Inputs)
	b = append(b, cmdSealJob)
	b = wire.AppendString(b, c.ID)
	return wire.AppendUint(b, c.Total)
}

// CancelJob seals a job and cancels its tasks.
type CancelJob struct{ ID string }

// AppendTo implements Command.
func (c *CancelJob) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdCancelJob), c.ID)
}
