package tasks

import (
	"context"
	"fmt"
	"time"

	"farm/internal/api"
)

// Overview summarises the tasks that the client's token can see. If thousands of tasks are
// unfinished, their numbers can be slightly old: up to 10 seconds for each 100,000 of them.
type Overview struct {
	Time   time.Time       // present time of the farm
	Tasks  TaskCounts      // tasks that farm keeps, unlike Status.Tasks
	Queues []QueueActivity // queues with unfinished or parked tasks, settings or recent activity, by name
	// Start is the beginning of the first interval of the series in Queues, and Interval the
	// length of each. The last interval contains Time, so it is incomplete.
	Start    time.Time
	Interval time.Duration

	Failures      []FailureGroup // up to 20 groups, the largest first
	OtherFailures int            // number of failed tasks in none of them
	Waiting       []WaitingGroup // up to 20 groups: stuck ones first, then the largest
	OtherWaiting  int            // number of queued tasks in none of them
	Indexing      bool           // see TaskPage

	// Retrying groups the unfinished tasks by the cause of their last failed attempt. Task is any
	// task of the group, and Newest is zero.
	Retrying      []FailureGroup
	RetryingTasks int // number of all such tasks

	FailedJob string // the job that the problem of the failed tasks names, or empty
	// Answers is the number of failed tasks whose errors are regular answers, such as a "sold out"
	// that a method has returned to its waiting caller. Tasks and Failures leave them out.
	Answers int
	Skipped int // number of tasks of pipelines whose inputs were skipped; Tasks and Failures leave them out too
}

// QueueActivity describes the tasks of a queue, now and in the last ten minutes.
type QueueActivity struct {
	Name                    string
	Paused                  bool
	Queued, Running, Parked int
	Oldest                  time.Time // submission of the oldest queued task; zero if there is none
	OldestTask              string    // ID of that task
	// Succeeded and Failed count the tasks that ended in each of 60 intervals, the oldest first.
	// Retried counts the failed attempts that did not end their task.
	Succeeded, Failed, Retried []int
	// Sleeping counts the queued tasks that wait for their start time, such as timers. They are no
	// backlog. OldestDue and OldestDueTask are like Oldest and OldestTask without them.
	Sleeping      int
	OldestDue     time.Time
	OldestDueTask string
}

// FailureGroup describes the failed tasks that have the same cause.
type FailureGroup struct {
	// Cause is the kind of the error and the beginning of its message, with "#" for each word that
	// has a digit and for quoted text. Filter.Cause accepts it.
	Cause   string
	Count   int
	Task    string    // ID of the newest task
	Newest  time.Time // end of that task
	Message string    // cause of that task with its numbers and quoted text
	Method  string    // method that this task calls, or empty
}

// WaitingGroup describes the queued tasks of one queue that wait for the same reason.
type WaitingGroup struct {
	Reason string // completes "It waits for"; Filter.Waiting accepts it
	Queue  string // empty for changes of a namespace, such as Set
	Count  int
	Task   string    // ID of the oldest task
	Oldest time.Time // submission of that task
	Stuck  bool      // somebody must act, for example start a worker or resume the queue
	Cause  string    // code of the reason, as in JobWait
}

// Overview returns the activity of each queue, the causes of failures and the reasons for waiting.
// It is cheap enough for a call every second.
func (c *Client) Overview(ctx context.Context) (*Overview, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_GetOverview{GetOverview: &api.GetOverview{}}})
	if err != nil {
		return nil, fmt.Errorf("overview: %w", err)
	}
	answer := r.GetOverview()
	count := func(s State) uint64 { return answer.GetTasks()[string(s)] }
	overview := &Overview{Time: unixTime(answer.GetTime()), Start: unixTime(answer.GetStart()), Interval: time.Duration(answer.GetInterval()), Indexing: answer.GetIndexing(),
		Tasks:         TaskCounts{Queued: count(Queued), Running: count(Running), Succeeded: count(Succeeded), Failed: count(Failed), Cancelled: count(Cancelled)},
		OtherFailures: int(count(Failed)), OtherWaiting: int(count(Queued))} // the loops below subtract the groups
	for _, q := range answer.GetQueues() {
		overview.Queues = append(overview.Queues, QueueActivity{Name: q.Name, Paused: q.Paused, Queued: int(q.Queued), Running: int(q.Running), Parked: int(q.Parked),
			Sleeping: int(q.Sleeping), OldestDue: unixTime(q.OldestDue), OldestDueTask: q.OldestDueTask,
			Oldest: unixTime(q.Oldest), OldestTask: q.OldestTask, Succeeded: newSeries(q.Succeeded), Failed: newSeries(q.Failed), Retried: newSeries(q.Retried)})
	}
	for _, group := range answer.GetFailures() {
		overview.Failures = append(overview.Failures, FailureGroup{Cause: group.Cause, Count: int(group.Count), Task: group.Task, Newest: unixTime(group.Newest), Message: group.Message, Method: group.Method})
		overview.OtherFailures -= int(group.Count)
	}
	overview.FailedJob, overview.Answers = answer.GetFailedJob(), int(answer.GetAnswers())
	overview.RetryingTasks, overview.Skipped = int(answer.GetRetryingTasks()), int(count("skipped"))
	for _, group := range answer.GetRetrying() {
		overview.Retrying = append(overview.Retrying, FailureGroup{Cause: group.Cause, Count: int(group.Count), Task: group.Task, Message: group.Message, Method: group.Method})
	}
	for _, group := range answer.GetWaiting() {
		overview.Waiting = append(overview.Waiting, WaitingGroup{Reason: group.Reason, Queue: group.Queue, Count: int(group.Count), Task: group.Task, Oldest: unixTime(group.Oldest),
			Stuck: group.Stuck, Cause: group.Cause})
		overview.OtherWaiting -= int(group.Count)
	}
	return overview, nil
}

func newSeries(counts []uint32) []int {
	out := make([]int, len(counts))
	for i, n := range counts {
		out[i] = int(n)
	}
	return out
}
