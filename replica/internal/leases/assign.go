package leases

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/command/argv"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// An assignment (api.Assign) has all that a worker needs to run one attempt. The session remembers
// what the worker already has, so that a job's description and unchanged items travel only once.

// assign sends a task to the worker, with all data that the worker needs and does not have.
func (s *Session) assign(state *scheduler.State, task *record.Task) {
	assignment := &api.Assign{
		Task: task.ID, Attempt: task.Attempt, Job: task.Job, Order: task.Order,
		// Home is empty unless the task is placed on a worker together with its namespace.
		Namespace: task.Home(), Epoch: task.Epoch,
		Work: task.ReadBody(), Timeout: task.Timeout,
	}
	assignment.Last = task.Failures >= task.Retries // no retry is left
	assignment.RunAt = state.RunAt(task)
	if !isCommand(task) { // a command has no subtasks, and SubtaskBase reads the state file
		assignment.SubtaskBase = state.SubtaskBase(task)
	}
	if s.hasHandlers {
		assignment.Now = state.Today()
		assignment.Holds = task.QueuedIn() // no other task can change these namespaces meanwhile
	}
	assignment.HasCheckpoint = state.HasCheckpoint(task.ID)
	assignment.MayYield = apiconv.MayYield(task)
	s.addStep(state, task, assignment)
	s.addOptions(state, task, assignment)
	if isProgram(task) && task.Namespace != "" {
		addMethod(state, task, assignment)
	} else if task.Namespace != "" {
		assignment.Receivers = receiversOf(state.DeploymentOf(task.Namespace))
	}
	assignment.MayCutLong = task.Namespace != "" || task.IsTransaction() // for workers of release 0.12
	if deadline := task.Deadline(); deadline > 0 {
		assignment.Left = max(deadline-state.Clock, 1) // 0 would mean no deadline
	}
	s.addJobDescription(state, task, assignment)
	s.addInputs(state, task, assignment)
	if s.hasHandlers && s.traceOf != nil {
		assignment.Trace = s.traceOf(state, task)
	}
	if isFirstInNamespace(state, task) { // only this task brings the content of the namespace
		assignment.Load = s.namespaceUpdate(state, task.Namespace)
	}
	s.assigned[task.ID] = task.Attempt
	delete(s.began, task.ID)
	s.link.Push(&api.Instruction{Do: &api.Instruction_Assign{Assign: assignment}})
}

func isCommand(task *record.Task) bool {
	return task.Options != nil && task.Options.Work == string(kinds.Command)
}

func isProgram(task *record.Task) bool {
	return task.Options != nil && task.Options.Work == string(kinds.Program)
}

// isFirstInNamespace reports whether a task is placed with its namespace, and heads the queue of
// that namespace.
func isFirstInNamespace(state *scheduler.State, task *record.Task) bool {
	return task.Home() != "" && state.Head(task.Namespace) == task
}

// addStep adds the slots that loops keep on the worker. For a task of a step or loop, it also adds
// the round and the working copy. The protobuf fields say guest, stretch, draft and sprint for
// non-loop task, store interval, working copy and fast-path run.
func (s *Session) addStep(state *scheduler.State, task *record.Task, assignment *api.Assign) {
	workingCopy := state.WorkingCopyOf(task)
	assignment.GuestSlots = uint32(workingCopy.NonLoopSlots)
	assignment.StretchSlots = uint32(workingCopy.StoreIntervalSlots)
	round, position, group := state.RoundOf(task)
	if round == 0 { // the task belongs to no step
		return
	}
	step := s.stepPlace(round, position, group)
	step.Stretch = workingCopy.StoreInterval
	step.Draft = workingCopy.Count
	step.Stores = workingCopy.Stores
	step.OpensSprint = workingCopy.OpensFastPath
	step.ReportsSprint = workingCopy.ReportsFastPath
	step.MayRepeat = workingCopy.Cell != nil // only a loop whose rounds may repeat sets Cell
	step.FallsBack = workingCopy.FallsBack
	step.HasDefaultInterval = workingCopy.IsDefault
	assignment.Step = step
	if workingCopy.ReportsFastPath != 0 {
		s.sendFastPathEnd(workingCopy, round)
	}
	// Lent has the encoded fields of Work that a message inherits from its step or loop.
	// Concatenated protobuf messages decode as one, in which the task's own fields win.
	if len(workingCopy.Lent) > 0 {
		assignment.Work = slices.Concat(workingCopy.Lent, assignment.Work)
	}
}

// addOptions adds what follows from the options of a task: its kind, files, rights and resources.
func (s *Session) addOptions(state *scheduler.State, task *record.Task, assignment *api.Assign) {
	if task.Options == nil {
		return
	}
	assignment.Kind = task.Options.Work
	assignment.Folder = kinds.FolderIn(task.Options.Needs)
	assignment.Attached = apiconv.Attachments(task.Options.Attached)
	if assignment.Kind != "" { // neither a cell nor a handler
		assignment.By = task.Requester()
		assignment.Grants = kinds.GrantsIn(task.Needs())
		assignment.Cluster = state.Cluster()
		s.permitDefaultFiles(state, assignment)
	}
	assignment.Resources, assignment.Duration = apiconv.Required(task.Requirements())
}

// addJobDescription adds the description of the task's job, once in each session. Handlers need no
// description, because they have their own code.
func (s *Session) addJobDescription(state *scheduler.State, task *record.Task, assignment *api.Assign) {
	if task.Job == "" || s.hasHandlers || s.knownJobs[task.Job] {
		return
	}
	s.knownJobs[task.Job] = true
	assignment.Spec = jobDescription(state, task.Job)
	if job := state.Job(task.Job); job != nil {
		assignment.Spec.Attached = apiconv.Attachments(job.Attached)
	}
}

// addInputs adds the results of other tasks that a task reads, and the namespaces of a transaction.
func (s *Session) addInputs(state *scheduler.State, task *record.Task, assignment *api.Assign) {
	if task.FoldOf != "" { // only a fold task has a FoldOf
		addFoldInputs(state, task, assignment)
	}
	assignment.Feeds = feedsOf(state, task) // results of earlier jobs in a pipeline
	if s.hasHandlers {
		return // handlers read results and variables through the API
	}
	assignment.After = dependencies(state, task)
	if task.IsTransaction() {
		assignment.Shared = s.sharedNamespaces(state, task)
	}
}

// Limits of the results that a cell gets from its dependencies, in bytes. Results beyond a
// limit are left out, and the cell gets the reason instead.
const (
	MaxDependencyBytes      = 8 << 20   // sum of all small results
	MaxLargeDependencyBytes = 128 << 20 // sum of all large results
)

// dependencies returns the results of a task's dependencies.
func dependencies(state *scheduler.State, task *record.Task) (deps []*api.Dependency) {
	if task.Options == nil {
		return nil
	}
	var size dependencySize
	for _, id := range task.Options.After {
		earlier := state.InputOf(task, id)
		if earlier == nil {
			deps = append(deps, &api.Dependency{Task: id, Missing: "it has expired"})
			continue
		}
		view := apiconv.Task(earlier)
		size.small += len(view.Value)
		if earlier.LargeResult != nil {
			size.large += earlier.LargeResult.Size
		}
		dep := dependencyResult(earlier, view, size)
		dep.Task = id
		if isProgram(task) && earlier.State == record.Succeeded {
			dep.Encoded = view.Encoded
		}
		deps = append(deps, dep)
	}
	for _, dep := range deps { // the encoded results get only the space that the JSON has left
		if size.small+len(dep.Encoded) > MaxDependencyBytes {
			dep.Encoded = nil
		}
		size.small += len(dep.Encoded)
	}
	return deps
}

// dependencySize sums the bytes of the small and of the large results of dependencies.
type dependencySize struct {
	small int
	large uint64
}

// dependencyResult returns the result of an earlier task, or the reason why it is missing. view is
// that task as the API shows it, and size includes its result.
func dependencyResult(earlier *record.Task, view *api.Task, size dependencySize) *api.Dependency {
	dep := &api.Dependency{Value: view.Value, Missing: view.ValueMissing}
	if isCommand(earlier) {
		dep.ResultType = argv.OutputType
	}
	switch {
	case earlier.State == record.Cancelled:
		dep.Missing = "it was cancelled"
	case view.Error != nil:
		dep.Missing = "it failed: " + view.Error.Message
	case !earlier.State.Final():
		dep.Missing = "it is " + view.State
	case size.small > MaxDependencyBytes:
		dep.Missing = fmt.Sprintf("the results of all dependencies together have more than %d bytes", MaxDependencyBytes)
	case earlier.LargeResult != nil && size.large > MaxLargeDependencyBytes:
		dep.Missing = fmt.Sprintf("the large results of all dependencies together have more than %d bytes", MaxLargeDependencyBytes)
	case earlier.LargeResult != nil:
		dep.LargeResult = view.LargeResult
	case view.Value == nil && dep.Missing == "":
		dep.Missing = "it has no value"
	}
	if dep.Missing != "" {
		dep.Value = nil
	}
	return dep
}

// jobDescription returns the description of a job. It is empty if the job is gone or unreadable.
func jobDescription(state *scheduler.State, id string) *api.JobSpec {
	spec := &api.JobSpec{}
	if job := state.Job(id); job != nil {
		if err := proto.Unmarshal(job.Body, spec); err != nil {
			return &api.JobSpec{}
		}
	}
	return spec
}

// valueIsResult reports whether a task has its job's result as a single value, in place of a list
// of results. That is so if the tasks of the job have one input each, and the task has succeeded
// and has the same kind and handler as the job.
func valueIsResult(state *scheduler.State, task *record.Task) bool {
	if task.Options == nil || task.State != record.Succeeded {
		return false
	}
	handler := kinds.HandlerIn(task.Options.Needs)
	kind := kinds.Of(task.Options.Work, handler)
	if kind.Has(kinds.Batch) {
		return false
	}
	spec := jobDescription(state, task.Job)
	return spec.Handler == handler && kinds.Of(spec.Kind, spec.Handler) == kind
}

// namespaceUpdate returns the items that update the worker's copy of a namespace, or nil if the
// copy is current.
func (s *Session) namespaceUpdate(state *scheduler.State, name string) *api.Load {
	ns := state.Namespace(name)
	copyVersion, hasCopy := s.copyVersions[name]
	if hasCopy && copyVersion == ns.Version {
		return nil
	}
	s.copyVersions[name] = ns.Version
	load := &api.Load{Version: ns.Version}
	// Changes alone cannot express a removal, so they suffice only if the worker's copy is not
	// older than Cleared, the version in which an item was last removed.
	isOutdated := hasCopy && copyVersion > 0 && copyVersion < ns.Version
	if isOutdated && copyVersion >= ns.Cleared {
		load.Since = copyVersion
	}
	load.Items = itemsSince(state, name, load.Since)
	return load
}
