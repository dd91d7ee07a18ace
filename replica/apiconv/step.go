package apiconv

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/chunk/transfer"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A step runs one task in each namespace of a group. A loop is a step that repeats in rounds, so
// both use the same calls and messages. A step without rounds has Rounds == 0. The task of a
// step in one namespace is its part, which the API calls a cell.

// Limits of the answers about steps.
const (
	maxLoopWork      = 200     // bytes of Step.work
	maxObstacles     = 100     // elements of Step.obstacles
	maxLoopListBytes = 2 << 20 // beyond it, the older loops of a list lack their namespaces
	maxFinishedLoops = 100     // elements of LoopList.finished
)

// stepOperation continues OperationOf with the calls that concern steps.
func stepOperation(call *api.Call) *Operation {
	switch op := call.Op.(type) {
	case *api.Call_OpenStep:
		req := op.OpenStep
		return &Operation{
			Command: func(s *scheduler.State, _ int64) (record.Command, error) { return openStep(s, req, call.By) },
			Reply:   showStep(&api.GetStep{Id: req.GetId(), Details: req.GetDetails()}, call.By),
		}
	case *api.Call_ChangeStep:
		return changeStepOperation(op.ChangeStep, call.By)
	case *api.Call_GetStep:
		return &Operation{Reply: showStep(op.GetStep, call.By)}
	case *api.Call_ListLoops:
		if op.ListLoops.GetFinished() {
			return &Operation{Reply: listFinishedLoops(call.By)}
		}
		return &Operation{Reply: listLoops(call.By)}
	}
	return deploymentOperation(call)
}

func changeStepOperation(req *api.ChangeStep, by string) *Operation {
	id, change := req.GetId(), req.GetChange()
	command := func(s *scheduler.State, _ int64) (record.Command, error) {
		switch change {
		case api.ChangeStep_RESUME:
			return resumeLoop(s, id, by)
		case api.ChangeStep_STOP:
			return stopLoop(s, req), nil
		case api.ChangeStep_RECEIVE:
			return receiveFiles(req), nil
		}
		return &record.ChangeStep{ID: id, Change: stepChanges[change]}, nil
	}
	// Details cost reads for each namespace of the group, and these changes do not need them.
	isBrief := change == api.ChangeStep_SEAL || change == api.ChangeStep_INTERRUPT || change == api.ChangeStep_RECEIVE
	reply := showStep(&api.GetStep{Id: id, Details: !isBrief}, by)
	return &Operation{Command: command, Reply: reply, Removes: change == api.ChangeStep_REMOVE}
}

// stepChanges has the changes that need no further arguments.
var stepChanges = map[api.ChangeStep_Change]record.StepChange{
	api.ChangeStep_SEAL:   record.SealStep,
	api.ChangeStep_UNDO:   record.UndoStep,
	api.ChangeStep_REMOVE: record.RemoveStep,

	api.ChangeStep_INTERRUPT: record.InterruptStep,
	api.ChangeStep_SKIP:      record.SkipMessage,
}

// resumeLoop returns the command that continues a stopped or failed loop.
func resumeLoop(s *scheduler.State, id, by string) (record.Command, error) {
	cmd, result := s.RetryOfLoop(id, by)
	switch result.Code {
	case record.OK:
		return cmd, nil
	case record.Denied:
		return nil, &transfer.RefusedError{Err: &api.Error{Code: api.Code_DENIED, Message: result.Detail}}
	}
	return nil, errors.New(result.Detail)
}

// stopLoop returns the command that stops a loop after its present round. A second stop can ask to
// give up that round too, by naming it in req.CutRound. The command does so if the loop is stopping
// already, and has reached the named round.
func stopLoop(s *scheduler.State, req *api.ChangeStep) *record.ChangeStep {
	cmd := &record.ChangeStep{ID: req.GetId(), Change: record.StopStep}
	if req.GetCutRound() == 0 {
		return cmd
	}
	if info := s.StepInfo(cmd.ID, nil); info != nil && info.Stopping && info.RunningRound >= req.GetCutRound() {
		cmd.Change = record.CutRound
	}
	return cmd
}

// openStep returns the command that opens a step or loop, or continues the existing one of the same
// ID. The task of a request is the part of a loop, written for the first namespace of the group.
func openStep(s *scheduler.State, req *api.OpenStep, by string) (cmd *record.OpenStep, err error) {
	cmd = &record.OpenStep{ID: req.GetId(), Group: req.GetNamespaces(), Watched: req.GetMessages(), Resume: req.GetResume(),
		Rounds: req.GetRounds(), StoreEvery: req.GetStoreEvery()}
	task := req.GetTask()
	if task == nil {
		return cmd, nil
	}
	if task.Job != "" || len(cmd.Group) == 0 || task.Namespace != cmd.Group[0] {
		return nil, errors.New("the task of a step has no job, and names the first namespace of the group")
	}
	// The scheduler compares the bytes of the task with those of an existing loop. So a repeated
	// request adopts the loop's defaults for the engine and for keeping files.
	existing := s.StepInfo(cmd.ID, s.Token(by))
	loopExists := existing != nil && existing.Task != nil
	if loopExists {
		task = withEngineOf(existing.Task, task)
	}
	if cmd.Task, err = Submit(task); err != nil {
		return nil, err
	}
	if loopExists && !cmd.Resume && differsOnlyInDefault(existing.Task.Body, cmd.Task.Body) {
		cmd.Task.Body = existing.Task.Body
	}
	if len(task.Work.Args) > 0 {
		err = CheckArguments(s, cmd.Task, task.Work.Args, by)
	}
	return cmd, err
}

// showStep returns a view of a step or loop. The description is empty if the caller's token sees no
// such step.
func showStep(req *api.GetStep, by string) View {
	id, wantsDetails := req.GetId(), req.GetDetails()
	return func(s *scheduler.State) *api.Reply {
		token := s.Token(by)
		desc := &api.Step{}
		if wantsDetails {
			if details := s.StepDetails(id, token); details != nil {
				desc = describeStepDetails(details, token)
			}
		} else if info := s.StepInfo(id, token); info != nil {
			desc = describeStep(info)
		}
		// Only this view tells what the loop's tasks wait for. listLoops serves the status, which
		// reports waiting tasks by their queue.
		if desc.Problem == "" {
			desc.Problem = s.LoopWaitsFor(desc.Id, token)
		}
		addLoopHistory(desc, s, token, req.GetJournal())
		return &api.Reply{Result: &api.Reply_Step{Step: desc}}
	}
}

func describeStep(info *record.StepInfo) *api.Step {
	desc := &api.Step{
		Id: info.ID, Began: info.Began, Active: info.Active,
		Cells: uint64(info.Cells), Messages: uint64(info.Messages),
		Undone: info.Undone, RemovedMessages: info.Removed, KeptMessages: info.Kept,
	}
	if info.Rounds == 0 { // a step that is no loop
		return desc
	}
	desc.State = info.State.String()
	desc.Problem = loopProblem(info)
	desc.Rounds, desc.Done = info.Rounds, info.Done
	desc.RunningRound, desc.FailedRound = info.RunningRound, info.FailedRound
	desc.RoundTime = info.RoundTime
	desc.Steerable = info.Steerable

	// How the loop ends.
	desc.Agreed = info.Agreed // all namespaces have voted to stop
	desc.Stopping = info.Stopping && info.State == record.Running
	desc.Cutting = info.Cutting // it gives up its present round

	// Its store intervals, and how many of them were lost.
	desc.StoreEvery, desc.HasDefaultInterval = info.StoreEvery, info.IsDefault
	desc.StoredAt, desc.Storing, desc.StoresBecause = info.StoredAt, info.Storing, info.StoresBecause
	desc.Losses, desc.LossesInRow, desc.LastLoss = info.Losses, info.LossesInRow, info.LastLoss

	var work api.Work
	if proto.Unmarshal(info.Task.Body, &work) == nil {
		desc.Work = text.Clip(cmp.Or(work.Call, work.Source), maxLoopWork)
		desc.KeepsFiles = work.KeepsFiles()
	}
	return desc
}

// loopProblem returns the reason why a loop does not advance, or "".
func loopProblem(info *record.StepInfo) string {
	nextRound := info.Done + 1
	switch {
	case info.Undone:
		return "it was undone"
	case info.Refusal != "":
		return fmt.Sprintf("a cell of round %d cannot be submitted: %s", nextRound, info.Refusal)
	case info.CatchesUp:
		return fmt.Sprintf("a task has failed or was cancelled in round %d; the loop computes the rounds before it again, to store them", info.FailedRound)
	case info.FailedRound > nextRound:
		return fmt.Sprintf("a task has failed or was cancelled in round %d, and the namespaces show round %d", info.FailedRound, info.Done)
	case info.Failures == 1:
		return fmt.Sprintf("a task of round %d has failed or was cancelled", nextRound)
	case info.Failures > 1:
		return fmt.Sprintf("%d tasks of round %d have failed or were cancelled", info.Failures, nextRound)
	}
	return info.Blocked
}

// describeStepDetails is like describeStep, but adds the facts about single namespaces, which it
// names by their positions in the group.
func describeStepDetails(details *record.StepDetails, token *record.Token) *api.Step {
	desc := describeStep(&details.StepInfo)
	desc.Namespaces, desc.Tasks = details.Group, details.CellIDs
	desc.Succeeded = toUint32s(details.Succeeded)
	desc.Overtaken = toUint32s(details.Overtaken) // a message has succeeded there before the part
	desc.Changed = toUint32s(details.Changed)     // an undo must restore these namespaces
	desc.Repaired = details.Repaired
	desc.RanAt = details.RanAt
	desc.Obstacles = map[uint32]string{} // the reasons against an undo
	for i, reason := range details.Obstacles {
		if reason != "" && len(desc.Obstacles) < maxObstacles {
			desc.Obstacles[uint32(i)] = reason
		}
	}
	var failures api.MessageList
	addFailedMessages(&failures, details.Failed, token)
	desc.Failed = failures.Failed
	return desc
}

func toUint32s(list []int) []uint32 {
	out := make([]uint32, len(list))
	for i, position := range list {
		out[i] = uint32(position)
	}
	return out
}

func listLoops(by string) View {
	return func(s *scheduler.State) *api.Reply {
		loops := s.Loops(s.Token(by))
		list := &api.LoopList{Loops: make([]*api.Step, len(loops))}
		size := 0
		for i, info := range slices.Backward(loops) { // the newest loops get their namespaces first
			desc := describeStep(info)
			if size < maxLoopListBytes {
				desc.Namespaces = info.Group
			}
			size += proto.Size(desc)
			list.Loops[i] = desc
		}
		return &api.Reply{Result: &api.Reply_Loops{Loops: list}}
	}
}

// addUnfinishedSteps adds the unfinished steps and loops of a namespace to a list. It reports
// whether a running loop hides the effects of the namespace's unfinished tasks from its readers.
func addUnfinishedSteps(list *api.MessageList, s *scheduler.State, namespace string) (hidesTasks bool) {
	hasPart, loops := s.StepsIn(namespace) // hasPart is only about steps that are no loops
	membership := s.Membership(namespace)
	if hasPart && !membership.HidesTasks {
		list.Cells++
	}
	// Steerable lists the running loops that let other work wait for the end of a round.
	// WholeRounds lists those whose readers see the end of a round.
	if membership.Loop != "" && !slices.Contains(list.Steerable, membership.Loop) {
		list.Steerable = append(list.Steerable, membership.Loop)
		if membership.WholeRounds {
			list.WholeRounds = append(list.WholeRounds, membership.Loop)
		}
	}
	for _, id := range loops {
		if slices.Contains(list.Loops, id) {
			continue
		}
		list.Loops = append(list.Loops, id)
		if info := s.StepInfo(id, nil); info.StoreEvery != 0 { // readers see only the stored rounds
			if list.StoredRounds == nil {
				list.StoredRounds = map[string]uint64{}
			}
			list.StoredRounds[id] = info.Done
		}
	}
	return membership.HidesTasks
}
