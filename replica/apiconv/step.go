package apiconv

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/work/warning"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A step runs one task in each namespace of a group. A loop is a step that repeats in rounds, so
// both use the same calls and messages. A step without rounds has Rounds == 0.

// Limits of the answers about steps.
const (
	maxLoopWork      = 200     // bytes of Step.work
	maxObstacles     = 100     // elements of Step.obstacles
	maxLoopListBytes = 2 << 20 // beyond it, the older loops of a list lack their namespaces
	maxFinishedLoops = 100     // elements of LoopList.finished
)

// stepOperation continues OperationOf with the calls that concern steps.
func stepOperation(c *api.Call) *Operation {
	switch op := c.Op.(type) {
	case *api.Call_OpenStep:
		q := op.OpenStep
		reply := showStep(&api.GetStep{Id: q.GetId(), Details: q.GetDetails()}, c.By)
		return &Operation{Reply: reply, Command: func(s *scheduler.State, _ int64) (record.Command, error) {
			return openStep(s, q, c.By)
		}}
	case *api.Call_ChangeStep:
		id, change := op.ChangeStep.GetId(), op.ChangeStep.GetChange()
		needsDetails := change != api.ChangeStep_SEAL && change != api.ChangeStep_INTERRUPT && change != api.ChangeStep_RECEIVE
		reply := showStep(&api.GetStep{Id: id, Details: needsDetails}, c.By)
		command := func(s *scheduler.State, _ int64) (record.Command, error) {
			switch change {
			case api.ChangeStep_RESUME:
				return retryLoop(s, id, c.By)
			case api.ChangeStep_STOP:
				return stopLoop(s, op.ChangeStep), nil
			case api.ChangeStep_RECEIVE:
				return receiveFiles(op.ChangeStep), nil
			}
			return &record.ChangeStep{ID: id, Change: stepChanges[change]}, nil
		}
		return &Operation{Reply: reply, Command: command, Removes: change == api.ChangeStep_REMOVE}
	case *api.Call_GetStep:
		return &Operation{Reply: showStep(op.GetStep, c.By)}
	case *api.Call_ListLoops:
		if op.ListLoops.GetFinished() {
			return &Operation{Reply: listFinishedLoops(c.By)}
		}
		return &Operation{Reply: listLoops(c.By)}
	}
	return deploymentOperation(c)
}

var stepChanges = map[api.ChangeStep_Change]record.StepChange{
	api.ChangeStep_SEAL:   record.SealStep,
	api.ChangeStep_UNDO:   record.UndoStep,
	api.ChangeStep_REMOVE: record.RemoveStep,

	api.ChangeStep_INTERRUPT: record.InterruptStep,
	api.ChangeStep_SKIP:      record.SkipMessage,
}

// stopLoop returns the command for a stop. If the loop is stopping already, and has reached the
// round q.CutRound, the command also gives up the present round.
func stopLoop(s *scheduler.State, q *api.ChangeStep) *record.ChangeStep {
	c := &record.ChangeStep{ID: q.GetId(), Change: record.StopStep}
	if q.GetCutRound() == 0 || s.Level < since.CutRounds {
		return c
	}
	if x := s.StepInfo(c.ID, nil); x != nil && x.Stopping && x.RunningRound >= q.GetCutRound() {
		c.Change = record.CutRound
	}
	return c
}

func openStep(s *scheduler.State, q *api.OpenStep, by string) (c *record.OpenStep, err error) {
	c = &record.OpenStep{ID: q.GetId(), Group: q.GetNamespaces(), Watched: q.GetMessages(), Resume: q.GetResume(), Rounds: q.GetRounds()}
	c.StoreEvery = q.GetStoreEvery()
	task := q.GetTask()
	if task == nil {
		return c, nil
	}
	if task.Job != "" || len(c.Group) == 0 || task.Namespace != c.Group[0] {
		return nil, errors.New("the task of a step has no job, and names the first namespace of the group")
	}
	x := s.StepInfo(c.ID, s.Token(by))
	hasLoop := x != nil && x.Task != nil // the loop exists already
	if hasLoop {
		task = withEngineOf(x.Task, task)
	}
	if c.Task, err = Submit(task); err != nil {
		return nil, err
	}
	if hasLoop && !c.Resume && differsOnlyInDefault(x.Task.Body, c.Task.Body) { // the scheduler compares the bytes
		c.Task.Body = x.Task.Body
	}
	if len(task.Work.Args) > 0 {
		err = CheckArguments(s, c.Task, task.Work.Args, by)
	}
	return c, err
}

func showStep(q *api.GetStep, by string) View {
	id, details := q.GetId(), q.GetDetails()
	return func(s *scheduler.State) *api.Reply {
		v, token := &api.Step{}, s.Token(by)
		if !details {
			if x := s.StepInfo(id, token); x != nil {
				v = step(x)
			}
		} else if x := s.StepDetails(id, token); x != nil {
			v = stepWithDetails(x, token)
		}
		// listLoops leaves this reason out, because the status reports waiting tasks by their
		// queue.
		if v.Problem == "" {
			v.Problem = s.LoopWaitsFor(v.Id, token)
		}
		addLoopHistory(v, s, token, q.GetJournal())
		// Files give way when the farm removes them for lack of space. A client that does not know
		// this would succeed with fewer files.
		if v.Journal.GetGaveWay() && !q.GetJournal().GetKnowsGaveWay() {
			return Failure(api.Code_NOT_FOUND, "%s; a newer client can write the later files", warning.FilesGaveWay(id, v.FilesGaveWayRound))
		}
		return &api.Reply{Result: &api.Reply_Step{Step: v}}
	}
}

func step(x *record.StepInfo) *api.Step {
	v := &api.Step{Id: x.ID, Undone: x.Undone, Began: x.Began, Active: x.Active, Cells: uint64(x.Cells), Messages: uint64(x.Messages)}
	v.RemovedMessages, v.KeptMessages = x.Removed, x.Kept
	if x.Rounds == 0 { // a step that is no loop
		return v
	}
	v.State, v.Rounds, v.Done, v.Agreed = x.State.String(), x.Rounds, x.Done, x.Agreed
	v.Steerable = x.Steerable
	v.Stopping = x.Stopping && x.State == record.Running
	v.Cutting, v.RoundTime = x.Cutting, x.RoundTime
	v.StoreEvery, v.StoredAt, v.RunningRound, v.Storing = x.StoreEvery, x.StoredAt, x.RunningRound, x.Storing
	v.Losses, v.LossesInRow, v.LastLoss = x.Losses, x.LossesInRow, x.LastLoss
	v.FailedRound, v.StoresBecause, v.HasDefaultInterval = x.FailedRound, x.StoresBecause, x.IsDefault
	switch {
	case x.Undone:
		v.Problem = "it was undone"
	case x.Refusal != "":
		v.Problem = fmt.Sprintf("a cell of round %d cannot be submitted: %s", x.Done+1, x.Refusal)
	case x.CatchesUp:
		v.Problem = fmt.Sprintf("a task has failed or was cancelled in round %d; the loop computes the rounds before it again, to store them", x.FailedRound)
	case x.FailedRound > x.Done+1:
		v.Problem = fmt.Sprintf("a task has failed or was cancelled in round %d, and the namespaces show round %d", x.FailedRound, x.Done)
	case x.Failures == 1:
		v.Problem = fmt.Sprintf("a task of round %d has failed or was cancelled", x.Done+1)
	case x.Failures > 1:
		v.Problem = fmt.Sprintf("%d tasks of round %d have failed or were cancelled", x.Failures, x.Done+1)
	default:
		v.Problem = x.Blocked
	}
	var work api.Work
	if proto.Unmarshal(x.Task.Body, &work) == nil {
		v.Work = text.Clip(cmp.Or(work.Call, work.Source), maxLoopWork)
		v.KeepsFiles = work.KeepsFiles()
	}
	return v
}

func stepWithDetails(x *record.StepDetails, token *record.Token) *api.Step {
	v := step(&x.StepInfo)
	v.Namespaces, v.Tasks = x.Group, x.CellIDs
	// Overtaken has the members in which a message has succeeded before the step's own task.
	v.Succeeded, v.Overtaken = positions(x.Succeeded), positions(x.Overtaken)
	v.Changed, v.Repaired, v.RanAt = positions(x.Changed), x.Repaired, x.RanAt
	v.Obstacles = map[uint32]string{}
	for i, reason := range x.Obstacles {
		if reason != "" && len(v.Obstacles) < maxObstacles {
			v.Obstacles[uint32(i)] = reason
		}
	}
	var failures api.MessageList
	addFailedMessages(&failures, x.Failed, token)
	v.Failed = failures.Failed
	return v
}

func positions(list []int) []uint32 {
	out := make([]uint32, len(list))
	for i, position := range list {
		out[i] = uint32(position)
	}
	return out
}

func listLoops(by string) View {
	return func(s *scheduler.State) *api.Reply {
		loops, size := s.Loops(s.Token(by)), 0
		list := &api.LoopList{Loops: make([]*api.Step, len(loops))}
		for i, x := range slices.Backward(loops) {
			v := step(x)
			if size < maxLoopListBytes {
				v.Namespaces = x.Group
			}
			size += proto.Size(v)
			list.Loops[i] = v
		}
		return &api.Reply{Result: &api.Reply_Loops{Loops: list}}
	}
}

// addSteps adds the unfinished steps of a namespace to a list. It reports whether the readers of
// the namespace see no effect of its unfinished tasks.
func addSteps(list *api.MessageList, s *scheduler.State, namespace string) (hidesTasks bool) {
	hasPart, loops := s.StepsIn(namespace) // a part is the task of a step in one namespace
	m := s.Membership(namespace)
	if hasPart && !m.HidesTasks {
		list.Cells++
	}
	// Steerable lists the running loops that let other work wait for the end of a round.
	// WholeRounds lists those whose readers see the end of a round.
	if m.Loop != "" && !slices.Contains(list.Steerable, m.Loop) {
		list.Steerable = append(list.Steerable, m.Loop)
		if m.WholeRounds {
			list.WholeRounds = append(list.WholeRounds, m.Loop)
		}
	}
	for _, id := range loops {
		if slices.Contains(list.Loops, id) {
			continue
		}
		list.Loops = append(list.Loops, id)
		if x := s.StepInfo(id, nil); x.StoreEvery != 0 {
			if list.StoredRounds == nil {
				list.StoredRounds = map[string]uint64{}
			}
			list.StoredRounds[id] = x.Done
		}
	}
	return m.HidesTasks
}
