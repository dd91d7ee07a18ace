package conn

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

// A chain orders the submissions to one namespace. Each submission names in Follows the task that
// must exist before it: that of the last earlier submission that is expected to create a task. The
// client sends the submissions in rounds, and each round repeats those that came too early.
//
// A submission that repeats the unique key of an earlier one is expected to create none. In the
// list A, B, C, where A and B share a key, C therefore follows A. But A can end before B arrives,
// and B would then enter the namespace queue behind C. To prevent that, B follows itself: the farm
// checks it and can call it a duplicate, but never creates its task. If the key is free again, B
// still counts as a duplicate of A, as if both had arrived at the same moment. If the farm refuses
// A, it also refuses C, and B takes the place of A in the next round.

// sharedChain names the chain of all namespaces that have a unique key in common with another one.
// It lets the tasks behind a duplicate depend on an original in another namespace.
const sharedChain = "*"

// link is a submission in one round.
type link struct {
	index    int       // in sequence.calls
	call     *api.Call // a copy, because the connection may still read the calls of an earlier round
	original *link     // the submission whose unique key it repeats; can be nil
	taskID   string    // the ID in the farm's answer; empty after an error
}

// newRound returns the calls with these indexes, without any order.
func (s *sequence) newRound(indexes []int) []*link {
	round := make([]*link, len(indexes))
	for k, i := range indexes {
		round[k] = &link{index: i, call: proto.CloneOf(s.calls[i])}
	}
	return round
}

// chain gives each submission of a round the task that it follows.
func (s *sequence) chain(round []*link, isFirstRound bool) {
	sharesKeys := namespacesSharingKeys(round)
	last := map[string]string{}     // ID of the task that the next submission follows, by chain
	originals := map[string]*link{} // by unique key
	for _, l := range round {
		task := l.call.GetSubmit()
		chain := task.Namespace
		if sharesKeys[chain] {
			chain = sharedChain
		}
		if chain == "" { // a task without a namespace needs no order
			continue
		}
		original := originals[task.Unique.GetKey()]
		if original != nil && canBeDuplicate(original.call.GetSubmit(), task) {
			l.original = original
			task.Follows = task.Id // following itself, it can never create a task
			continue
		}
		task.Follows = last[chain]
		if s.idInUse[l.index] { // its task exists already, so following it would order nothing
			continue
		}
		last[chain] = task.Id
		// With While "queued", a key is free once its task starts. An idle farm starts the task
		// before the next submission arrives.
		mayBeFreeAtOnce := isFirstRound && task.Unique.GetWhile() == "queued"
		if task.Unique.GetKey() != "" && !mayBeFreeAtOnce {
			originals[task.Unique.Key] = l
		}
	}
}

// canBeDuplicate reports whether a later task with the same unique key can count as a duplicate of
// the first. A past deadline or a failed dependency ends a task at once, and frees its key without
// any work. So the farm must decide on a task with other conditions.
func canBeDuplicate(first, later *api.Submit) bool {
	sameDeadline := first.Deadline == later.Deadline && first.Within == later.Within
	sameDependencies := slices.Equal(first.After, later.After) && first.AfterWhen == later.AfterWhen
	return first.Id != later.Id && first.Job == later.Job && sameDeadline && sameDependencies
}

// namespacesSharingKeys returns the namespaces that belong to sharedChain. The name "" stands for
// all tasks without a namespace.
func namespacesSharingKeys(round []*link) map[string]bool {
	sharing := map[string]bool{}
	namespaces := map[string]string{} // by unique key
	for _, l := range round {
		task := l.call.GetSubmit()
		if task.Unique == nil {
			continue
		}
		if other, seen := namespaces[task.Unique.Key]; seen && other != task.Namespace {
			sharing[other], sharing[task.Namespace] = true, true
		}
		namespaces[task.Unique.Key] = task.Namespace
	}
	return sharing
}
