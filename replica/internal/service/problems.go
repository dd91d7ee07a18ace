package service

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/api"
	"farm/internal/work/problem"
	"farm/replica/apiconv"
	"farm/replica/internal/background"
	"farm/replica/internal/leases"
	"farm/scheduler"
	"farm/scheduler/record"
)

// problemsEvery is the time between two searches of the leader for problems, for its log and
// metrics.
const problemsEvery = 5 * time.Second

// addProblems adds the problems that the token of a call sees to a status. The status must have
// only workers that the token sees.
func (n *Service) addProblems(v *api.Status, by string, limited *record.Token) error {
	overview, err := n.index.OverviewOfProblems(n.life.Ctx, limited, n.indexTime())
	if err != nil {
		return err
	}
	apiconv.ShiftTimes(&api.Reply{Result: &api.Reply_Overview{Overview: overview}}, n.store.Clock.Shift())
	f := problem.Facts{Now: overview.Time, Status: v, Overview: overview, Expiry: map[string]int64{}}
	if limited == nil && problem.LostChunks(v) > 0 {
		f.LostUsers = n.values.LostUsers()
	}
	attached := n.dispatch.Attached()
	n.store.FSM.View(func(s *scheduler.State) {
		f.Paused = s.Paused()
		f.Limits = NearLimits(s.LimitUsagesSeenBy(limited))
		f.Backlog = s.LargestBacklog() // a limited token does not see the limit of memory
		f.ExpiredFailures = expiredFailures(s.ExpiredFailures(n.indexTime()), limited)
		// f.Now is calendar time, and f.Now-s.Shift is the log time.
		f.IdleJobs = n.Problems.IdleJobs(s, limited, f.Now-s.Shift)
		f.SlotOccupants = slotOccupants(s, limited, f.Now-s.Shift)
		f.Shortages = shortages(s, limited, attached)
		f.Reads = n.dispatch.Reads.Problems(s, limited, time.Now())
		f.Schedules = apiconv.OperationOf(&api.Call{By: by, Op: &api.Call_ListSchedules{}}).Reply(s).GetSchedules().GetSchedules()
		f.Loops = apiconv.OperationOf(&api.Call{By: by, Op: &api.Call_ListLoops{}}).Reply(s).GetLoops().GetLoops()
		f.RoundWaits = map[string]string{}
		for _, loop := range f.Loops {
			f.RoundWaits[loop.Id] = s.WaitReasons().OfRound(loop.Id, limited, f.Now-s.Shift)
		}
		if problem.LacksSpace(v, f.Limits) {
			f.LargestLoops = apiconv.LargestLoops(s, limited, problem.NamedLoops)
		}
		f.Callers = callers(s, limited)
		addToken := func(id string) {
			if t := s.Token(id); t != nil && t.Expires != 0 && !t.Renewable(s.Clock) {
				f.Expiry[id] = t.Expires + s.Shift
			} else if t, _ := s.ValidToken(id); t != nil {
				f.Expiry[id] = 0 // the token is valid, and its end is no concern
			}
		}
		for _, x := range f.Schedules {
			addToken(x.By)
		}
		for _, w := range v.Workers {
			addToken(w.By)
		}
	})
	v.Problems, v.Examined = problem.Find(f), true
	return nil
}

// callers returns the tokens with the role "call" that expire. A token with patterns sees none.
func callers(s *scheduler.State, limited *record.Token) (list []problem.Caller) {
	if limited != nil {
		return nil
	}
	for _, t := range s.Tokens() {
		if t.Role == record.RoleCall && t.Expires != 0 {
			lifetime := time.Duration(t.Expires - t.Created)
			list = append(list, problem.Caller{Token: t.ID, Expires: t.Expires + s.Shift, Lifetime: lifetime})
		}
	}
	return list
}

// slotOccupants returns, by worker, the deployments whose calls occupy its slots at a log time. A
// token with patterns sees only the deployments of calls that it sees.
func slotOccupants(s *scheduler.State, limited *record.Token, now int64) map[string][]problem.SlotOccupant {
	byWorker := map[string][]problem.SlotOccupant{}
	for _, w := range s.Workers() {
		for _, t := range w.SlotHolders(now) {
			if limited == nil || limited.CoversTask(t).Code == record.OK {
				d := t.Deployment()
				byWorker[w.ID] = append(byWorker[w.ID], problem.SlotOccupant{Deployment: d.Pattern, Slots: d.Slots})
			}
		}
	}
	return byWorker
}

// shortages returns, by worker, the deployments whose slots that worker cannot fill. It has only
// deployments of which the worker has a call that the token sees.
func shortages(s *scheduler.State, limited *record.Token, attached map[string]leases.Connection) map[string][]*api.SlotShortage {
	byWorker := map[string][]*api.SlotShortage{}
	for id, c := range attached {
		if len(c.Shortages()) == 0 || s.Worker(id) == nil {
			continue
		}
		visible := map[string]bool{}
		for _, t := range s.Assigned(id) {
			if d := t.Deployment(); d != nil && (limited == nil || limited.CoversTask(t).Code == record.OK) {
				visible[d.Pattern] = true
			}
		}
		for _, x := range c.Shortages() {
			if visible[x.GetDeployment()] {
				byWorker[id] = append(byWorker[id], x)
			}
		}
	}
	return byWorker
}

// expiredFailures adds up the expired failures of each queue. A token with patterns sees only its
// own.
func expiredFailures(list []record.ExpiredFailures, limited *record.Token) map[string]problem.ExpiredFailures {
	byQueue := map[string]problem.ExpiredFailures{}
	for _, x := range list {
		if limited == nil || limited.SeesJob(x.By) {
			byQueue[x.Queue] = problem.ExpiredFailures{Count: byQueue[x.Queue].Count + x.Count, Last: x.Task}
		}
	}
	return byQueue
}

// NearLimits returns the limits at which the farm will soon refuse requests.
func NearLimits(all []record.LimitUsage) (near []*api.LimitUsage) {
	for _, l := range all {
		// With Expires, the farm removes old objects instead of refusing new ones.
		if !l.Expires && problem.Near(l.Used, l.Max) {
			near = append(near, &api.LimitUsage{Name: l.Name, Object: l.Object, Used: l.Used, Max: l.Max})
		}
	}
	return near
}

// ProblemWatch is the leader's memory of problems.
type ProblemWatch struct {
	mu        sync.Mutex
	current   map[problemKey]bool   // the problems of the last search
	idleSince map[jobProgress]int64 // log time

	LostChunks atomic.Uint64 // number of lost chunks at the last search
}

type problemKey struct{ kind, subject string }

// jobProgress identifies a job until it receives more input, or its retry takes another step.
type jobProgress struct {
	id      string
	created int64
	tasks   uint64
	failed  uint64
}

// IdleJobs returns the jobs that only wait for more input, or for the rest of their retry. now is
// the log time.
func (w *ProblemWatch) IdleJobs(s *scheduler.State, limited *record.Token, now int64) (idle []problem.IdleJob) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.idleSince
	w.idleSince = map[jobProgress]int64{}
	for _, j := range s.OpenJobs() {
		// Skip a job that gets no more input or still has unfinished tasks, unless a retry is
		// bringing back its tasks.
		if !j.Resuming && (j.Sealed || j.Succeeded+j.Failed < j.Total) {
			continue
		}
		key := jobProgress{j.ID, j.Created, j.Total, j.Failed}
		since, known := before[key]
		if !known {
			since = now
		}
		w.idleSince[key] = since
		if limited == nil || limited.SeesJob(j.By) {
			idle = append(idle, problem.IdleJob{ID: j.ID, Inputs: j.Inputs, Retrying: j.Resuming && j.Sealed, For: time.Duration(now - since)})
		}
	}
	return idle
}

// Count returns the number of problems of a kind at the last search.
func (w *ProblemWatch) Count(kind problem.Kind) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key := range w.current {
		if key.kind == string(kind) {
			n++
		}
	}
	return n
}

// replace stores the result of a search, and returns the previous one.
func (w *ProblemWatch) replace(current map[problemKey]bool) (before map[problemKey]bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before, w.current = w.current, current
	return before
}

// watchProblems logs the beginning and the end of each problem while this node leads.
func (n *Service) watchProblems(ctx context.Context) {
	for background.Sleep(ctx, problemsEvery) {
		if !n.store.Leads() {
			n.Problems.replace(nil)
			n.Problems.LostChunks.Store(0)
			continue
		}
		v := n.statusFor(ctx, false, true)
		if n.addProblems(v, "", nil) != nil {
			continue
		}
		n.Problems.LostChunks.Store(problem.SurelyLostChunks(v))
		current := map[problemKey]bool{}
		for _, p := range v.Problems {
			current[problemKey{p.Kind, p.Subject}] = true
		}
		before := n.Problems.replace(current)
		for _, p := range v.Problems {
			if !before[problemKey{p.Kind, p.Subject}] { // without p.Error, which can contain the data of users
				n.log.Warn("a problem has begun", "kind", p.Kind, "subject", p.Subject, "problem", p.Message, "remedy", p.Remedy)
			}
		}
		for key := range before {
			if !current[key] {
				n.log.Info("a problem has ended", "kind", key.kind, "subject", key.subject)
			}
		}
	}
}
