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
	livePrefix      = "live." // prefix of a list position among the unfinished tasks
	maxFinishedRead = 1000    // finished tasks that are read for one answer, so that the state is not locked for long
	maxLiveRead     = 2000    // unfinished tasks that are read for one answer; they are in memory
)

// tasks returns the tasks that match a request. Unfinished tasks come first, in the order of
// submission. Finished tasks follow, the newest first. An error describes a mistake in the
// request.
func tasks(s *scheduler.State, q *api.ListTasks, namespaces *group.Filter) (*api.TaskList, error) {
	l := lister{q: q, namespaces: namespaces, limit: int(q.Limit), list: &api.TaskList{}}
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
	q          *api.ListTasks
	namespaces *group.Filter
	limit      int
	list       *api.TaskList
	size       int
}

// run adds unfinished tasks, unless the request continues a list behind them. Then it adds
// finished tasks.
func (l *lister) run(s *scheduler.State) (err error) {
	queued, running := record.Queued.String(), record.Running.String()
	liveOnly := l.q.State == queued || l.q.State == running
	from := l.q.From
	// An empty position begins with the unfinished tasks.
	if rest, live := strings.CutPrefix(from, livePrefix); live || from == "" {
		from = ""
		if liveOnly || l.q.State == "" {
			if done, err := l.addLive(s, rest); err != nil || !done {
				return err
			}
		}
	}
	if liveOnly {
		return nil
	}
	maxRead := maxFinishedRead
	if l.full() { // read nothing, and only get the position for the next request
		maxRead = 0
	}
	l.list.Next, err = s.FinishedFrom(from, maxRead, func(t *record.Task) bool {
		if l.matches(t) {
			l.add(s, t)
		}
		return !l.full()
	})
	return err
}

// errPosition means that a request continues a list at an invalid position.
var errPosition = errors.New("invalid position: use the one from the previous answer")

// addLive adds unfinished tasks that follow the given position. It reports whether the list now
// has all of them.
func (l *lister) addLive(s *scheduler.State, position string) (all bool, err error) {
	var after uint64
	if position != "" {
		if after, err = strconv.ParseUint(position, 10, 64); err != nil {
			return false, errPosition
		}
	}
	last, more := s.LiveFrom(after, maxLiveRead, func(t *record.Task) bool {
		if l.matches(t) {
			l.add(s, t)
		}
		return !l.full()
	})
	l.list.Next = ""
	if more {
		l.list.Next = livePrefix + strconv.FormatUint(last, 10)
	}
	return !more, nil
}

func (l *lister) full() bool { return len(l.list.Tasks) >= l.limit || l.size >= MaxListBytes }

// matches reports whether a task matches the request.
func (l *lister) matches(t *record.Task) bool {
	q := l.q
	switch {
	case q.State != "" && q.State != t.State.String(), !l.namespaces.Accepts(t.Namespace), q.Job != "" && q.Job != t.Job,
		q.Queue != "" && q.Queue != queueOf(t), q.Parent != "" && q.Parent != t.Parent, q.By != "" && q.By != t.By:
		return false
	case t.Outdated(): // another task replaced it, because its change no longer fit
		return false
	// Some tasks show only in lists that select a job or a state. A task that was skipped because
	// earlier jobs lack results has not failed itself, so a list by state shows it only with its
	// job.
	case !t.Handling.ListedFor(q.Job != "", q.State != ""), t.OnlySkipped() && q.State != "" && q.Job == "":
		return false
	case q.Key == "" && len(q.Needs) == 0:
		return true
	case t.Options == nil || q.Key != "" && q.Key != t.Options.Key:
		return false
	}
	for _, n := range q.Needs {
		if !slices.Contains(t.Options.Needs, n) {
			return false
		}
	}
	return true
}

func (l *lister) add(s *scheduler.State, t *record.Task) {
	v, size := ListedTask(t, l.q.Brief)
	v.Waiting, v.Alone = s.WaitsFor(t), t.RunsAlone(s.Level)
	l.list.Tasks, l.size = append(l.list.Tasks, v), l.size+size
}

// ListedTask returns the description of a task for a list, and its size in bytes. A brief one has
// no results and no output.
func ListedTask(t *record.Task, brief bool) (v *api.Task, size int) {
	v = Task(t)
	if brief {
		v.Value, v.ValueShown, v.Results, v.Stdout, v.Stderr = nil, nil, nil, nil, nil
		v.StdoutEnd, v.StderrEnd, v.Exact = nil, nil, nil
	}
	return v, proto.Size(v)
}
