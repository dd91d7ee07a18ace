package apiconv

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/group"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Limits of a list of tasks.
const (
	MaxListed       = 1000    // tasks in one answer
	DefaultListed   = 100     // tasks in one answer if the request has no limit
	MaxListBytes    = 4 << 20 // approximate size of the tasks in one answer
	livePrefix      = "live." // begins a position (ListTasks.From) among the live, that is, unfinished tasks
	maxFinishedRead = 1000    // finished tasks that are read for one answer, so that the state is not locked for long
	maxLiveRead     = 2000    // unfinished tasks that are read for one answer; they are in memory
)

// collectTasks returns one page of the tasks that match a request. Unfinished tasks come first, in
// the order of submission. Finished tasks follow, the newest first. TaskList.Next is the position
// at which the next page begins. An error describes a mistake in the request.
func collectTasks(s *scheduler.State, req *api.ListTasks, namespaces *group.Filter) (*api.TaskList, error) {
	l := lister{req: req, namespaces: namespaces, limit: int(req.Limit), list: &api.TaskList{}}
	if l.limit == 0 {
		l.limit = DefaultListed
	}
	if err := l.run(s); err != nil {
		return nil, err
	}
	return l.list, nil
}

// lister creates one list of tasks.
type lister struct {
	req        *api.ListTasks
	namespaces *group.Filter
	limit      int
	list       *api.TaskList
	size       int // bytes of the tasks in list
}

// run adds unfinished tasks, unless the request continues a list behind them. If the page has
// reached their end, run goes on with the finished tasks.
func (l *lister) run(s *scheduler.State) error {
	onlyLive := l.req.State == record.Queued.String() || l.req.State == record.Running.String()
	wantsLive := onlyLive || l.req.State == ""

	livePosition, continuesLive := strings.CutPrefix(l.req.From, livePrefix)
	startsWithLive := continuesLive || l.req.From == ""
	if startsWithLive && wantsLive {
		if reachedEnd, err := l.addLive(s, livePosition); err != nil || !reachedEnd {
			return err
		}
	}
	if onlyLive {
		return nil
	}
	if startsWithLive {
		return l.addFinished(s, "")
	}
	return l.addFinished(s, l.req.From)
}

// errPosition means that a request continues a list at an invalid position.
var errPosition = errors.New("invalid position: use the one from the previous answer")

// addLive adds the unfinished tasks that follow a position, which is a Task.Order in decimal, or
// empty for the start. It reports whether it has reached the last unfinished task.
func (l *lister) addLive(s *scheduler.State, position string) (reachedEnd bool, err error) {
	var afterOrder uint64
	if position != "" {
		if afterOrder, err = strconv.ParseUint(position, 10, 64); err != nil {
			return false, errPosition
		}
	}
	lastOrder, more := s.LiveFrom(afterOrder, maxLiveRead, func(task *record.Task) bool { return l.visit(s, task) })
	l.list.Next = ""
	if more {
		l.list.Next = livePrefix + strconv.FormatUint(lastOrder, 10)
	}
	return !more, nil
}

// addFinished adds finished tasks from a position on. The empty position is the newest task.
func (l *lister) addFinished(s *scheduler.State, position string) (err error) {
	maxRead := maxFinishedRead
	if l.full() { // read nothing, and only get the position for the next request
		maxRead = 0
	}
	l.list.Next, err = s.FinishedFrom(position, maxRead, func(task *record.Task) bool { return l.visit(s, task) })
	return err
}

// visit adds a task if it matches, and reports whether the page has room for more.
func (l *lister) visit(s *scheduler.State, task *record.Task) (hasRoom bool) {
	if l.matches(task) {
		l.add(s, task)
	}
	return !l.full()
}

func (l *lister) full() bool { return len(l.list.Tasks) >= l.limit || l.size >= MaxListBytes }

// matches reports whether a task matches the request.
func (l *lister) matches(task *record.Task) bool {
	req := l.req
	byJob, byState := req.Job != "", req.State != ""
	switch {
	case byState && req.State != task.State.String(),
		!l.namespaces.Accepts(task.Namespace),
		byJob && req.Job != task.Job,
		req.Queue != "" && req.Queue != queueOf(task),
		req.Parent != "" && req.Parent != task.Parent,
		req.By != "" && req.By != task.By:
		return false
	case task.Outdated(): // a change for an older version of its namespace, which its client has submitted again
		return false
	case !task.Handling.ListedFor(byJob, byState): // a dismissed failure shows only in the unfiltered list of its job
		return false
	case task.OnlySkipped() && byState && !byJob: // it has not failed itself: earlier jobs lack results
		return false
	}
	return l.matchesOptions(task.Options)
}

// matchesOptions reports whether the options of a task, which can be nil, have the key and all the
// needs of the request.
func (l *lister) matchesOptions(opts *record.TaskOptions) bool {
	if opts == nil {
		return l.req.Key == "" && len(l.req.Needs) == 0
	}
	if l.req.Key != "" && l.req.Key != opts.Key {
		return false
	}
	for _, need := range l.req.Needs {
		if !slices.Contains(opts.Needs, need) {
			return false
		}
	}
	return true
}

func (l *lister) add(s *scheduler.State, task *record.Task) {
	desc, size := ListedTask(task, l.req.Brief)
	desc.Waiting = s.WaitsFor(task)
	desc.Alone = task.RunsAlone(s.Level)
	l.list.Tasks = append(l.list.Tasks, desc)
	l.size += size
}

// ListedTask returns the description of a task for a list, and its size in bytes. A brief one has
// no results and no output.
func ListedTask(task *record.Task, brief bool) (desc *api.Task, size int) {
	desc = Task(task)
	if brief {
		desc.Value, desc.ValueShown, desc.Results, desc.Exact = nil, nil, nil, nil
		desc.Stdout, desc.Stderr, desc.StdoutEnd, desc.StderrEnd = nil, nil, nil, nil
	}
	return desc, proto.Size(desc)
}
