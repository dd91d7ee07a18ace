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

// A problem is something in the farm that needs the attention of a person, such as a full disk or a
// job that gets no input. Package problem finds problems in problem.Facts, and this file collects
// those facts: for each status request, and regularly for the log and the metrics of the leader.

// problemsEvery is the time between two searches of the leader for problems, for its log and
// metrics.
const problemsEvery = 5 * time.Second

// addProblems adds the problems that the token of a call sees to a status. The status must have
// only workers that the token sees.
func (s *Service) addProblems(status *api.Status, by string, limited *record.Token) error {
	overview, err := s.index.OverviewOfProblems(s.life.Ctx, limited, s.indexTime())
	if err != nil {
		return err
	}
	apiconv.ShiftTimes(&api.Reply{Result: &api.Reply_Overview{Overview: overview}}, s.store.Clock.Shift())
	facts := problem.Facts{Now: overview.Time, Status: status, Overview: overview, Expiry: map[string]int64{}}
	if limited == nil && problem.LostChunks(status) > 0 {
		facts.LostUsers = s.values.LostUsers()
	}
	attached := s.dispatch.Attached()
	s.store.FSM.View(func(state *scheduler.State) {
		facts.Paused = state.Paused()
		facts.Limits = NearLimits(state.LimitUsagesSeenBy(limited))
		// The backlog needs no filter. It appears only in the problem about the limit of memory,
		// which a token with patterns does not see.
		facts.Backlog = state.LargestBacklog()
		facts.ExpiredFailures = expiredFailures(state.ExpiredFailures(s.indexTime()), limited)
		logTime := facts.Now - state.Shift // facts.Now is calendar time
		facts.IdleJobs = s.Problems.IdleJobs(state, limited, logTime)
		for _, stage := range state.Pipelines.Stranded() {
			if limited == nil || limited.SeesJob(stage.By) {
				facts.StrandedStages = append(facts.StrandedStages, stage.ID)
			}
		}
		facts.SlotOccupants = slotOccupants(state, limited, logTime)
		facts.Shortages = shortages(state, limited, attached)
		facts.Reads = s.dispatch.Reads.Problems(state, limited, time.Now())
		facts.Schedules = apiconv.OperationOf(&api.Call{By: by, Op: &api.Call_ListSchedules{}}).Reply(state).GetSchedules().GetSchedules()
		facts.Loops = apiconv.OperationOf(&api.Call{By: by, Op: &api.Call_ListLoops{}}).Reply(state).GetLoops().GetLoops()
		facts.RoundWaits = map[string]string{}
		for _, loop := range facts.Loops {
			facts.RoundWaits[loop.Id] = state.WaitReasons().OfRound(loop.Id, limited, logTime)
		}
		if problem.LacksSpace(status, facts.Limits) {
			facts.LargestLoops = apiconv.LargestLoops(state, limited, problem.MaxListedLoops)
		}
		facts.Callers = expiringCallTokens(state, limited)
		for _, schedule := range facts.Schedules {
			addExpiry(facts.Expiry, state, schedule.By)
		}
		for _, w := range status.Workers {
			addExpiry(facts.Expiry, state, w.By)
		}
	})
	status.Problems = problem.Find(facts)
	status.Examined = true
	return nil
}

// addExpiry records the calendar time at which a token expires. It records 0 for a valid token that
// never expires or can be renewed, and nothing for a revoked token.
func addExpiry(expiry map[string]int64, state *scheduler.State, id string) {
	if token := state.Token(id); token != nil && token.Expires != 0 && !token.Renewable(state.Clock) {
		expiry[id] = token.Expires + state.Shift
	} else if valid, _ := state.ValidToken(id); valid != nil {
		expiry[id] = 0
	}
}

// expiringCallTokens returns the expiring tokens with the role "call". A limited token sees none.
func expiringCallTokens(state *scheduler.State, limited *record.Token) (list []problem.Caller) {
	if limited != nil {
		return nil
	}
	for _, token := range state.Tokens() {
		if token.Role == record.RoleCall && token.Expires != 0 {
			lifetime := time.Duration(token.Expires - token.Created)
			list = append(list, problem.Caller{Token: token.ID, Expires: token.Expires + state.Shift, Lifetime: lifetime})
		}
	}
	return list
}

// slotOccupants returns, by worker, the deployments whose calls occupy its slots at a log time. A
// token with patterns sees only the deployments of calls that it sees.
func slotOccupants(state *scheduler.State, limited *record.Token, now int64) map[string][]problem.SlotOccupant {
	byWorker := map[string][]problem.SlotOccupant{}
	for _, w := range state.Workers() {
		for _, task := range w.SlotHolders(now) {
			if limited == nil || limited.CoversTask(task).Code == record.OK {
				d := task.Deployment()
				byWorker[w.ID] = append(byWorker[w.ID], problem.SlotOccupant{Deployment: d.Pattern, Slots: d.Slots})
			}
		}
	}
	return byWorker
}

// shortages returns, by worker, the deployments whose slots that worker cannot fill. It has only
// deployments of which the worker has a call that the token sees.
func shortages(state *scheduler.State, limited *record.Token, attached map[string]leases.Connection) map[string][]*api.SlotShortage {
	byWorker := map[string][]*api.SlotShortage{}
	for id, conn := range attached {
		if len(conn.Shortages()) == 0 || state.Worker(id) == nil {
			continue
		}
		visible := map[string]bool{}
		for _, task := range state.Assigned(id) {
			if d := task.Deployment(); d != nil && (limited == nil || limited.CoversTask(task).Code == record.OK) {
				visible[d.Pattern] = true
			}
		}
		for _, shortage := range conn.Shortages() {
			if visible[shortage.GetDeployment()] {
				byWorker[id] = append(byWorker[id], shortage)
			}
		}
	}
	return byWorker
}

// expiredFailures adds up the expired failures of each queue. A token with patterns sees only its
// own.
func expiredFailures(list []record.ExpiredFailures, limited *record.Token) map[string]problem.ExpiredFailures {
	byQueue := map[string]problem.ExpiredFailures{}
	for _, expired := range list {
		if limited == nil || limited.SeesJob(expired.By) {
			byQueue[expired.Queue] = problem.ExpiredFailures{Count: byQueue[expired.Queue].Count + expired.Count, Last: expired.Task}
		}
	}
	return byQueue
}

// NearLimits returns the limits at which the farm will soon refuse requests.
func NearLimits(all []record.LimitUsage) (near []*api.LimitUsage) {
	for _, usage := range all {
		// With Expires, the farm removes old objects instead of refusing new ones.
		if !usage.Expires && problem.Near(usage.Used, usage.Max) {
			near = append(near, &api.LimitUsage{Name: usage.Name, Object: usage.Object, Used: usage.Used, Max: usage.Max})
		}
	}
	return near
}

// ProblemWatch is the leader's memory of problems.
type ProblemWatch struct {
	mu        sync.Mutex
	current   map[problemKey]bool   // the problems of the last search
	idleSince map[jobProgress]int64 // log time at which IdleJobs first saw each job idle

	LostChunks atomic.Uint64 // number of lost chunks at the last search
}

type problemKey struct{ kind, subject string }

// jobProgress identifies a job together with its progress. More input or another step of a retry
// makes a new key, so the job's idle time begins again.
type jobProgress struct {
	id      string
	created int64
	tasks   uint64
	failed  uint64
}

// IdleJobs returns the jobs that only wait for more input, or for the rest of their retry. now is
// the log time.
func (w *ProblemWatch) IdleJobs(state *scheduler.State, limited *record.Token, now int64) (idle []problem.IdleJob) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.idleSince
	w.idleSince = map[jobProgress]int64{}
	for _, job := range state.OpenJobs() {
		awaitsInput := !job.Sealed && job.Succeeded+job.Failed >= job.Total
		if !awaitsInput && !job.Resuming { // Resuming means that a retry is bringing back its tasks
			continue
		}
		key := jobProgress{id: job.ID, created: job.Created, tasks: job.Total, failed: job.Failed}
		since, known := before[key]
		if !known {
			since = now
		}
		w.idleSince[key] = since
		if limited == nil || limited.SeesJob(job.By) {
			idle = append(idle, problem.IdleJob{ID: job.ID, Inputs: job.Inputs, Retrying: job.Resuming && job.Sealed, For: time.Duration(now - since)})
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
func (s *Service) watchProblems(ctx context.Context) {
	for background.Sleep(ctx, problemsEvery) {
		if !s.store.Leads() {
			s.Problems.replace(nil)
			s.Problems.LostChunks.Store(0)
			continue
		}
		status := s.statusFor(ctx, false /* stale */, true /* own */)
		if s.addProblems(status, "" /* by */, nil /* limited */) != nil {
			continue
		}
		s.Problems.LostChunks.Store(problem.SurelyLostChunks(status))
		current := map[problemKey]bool{}
		for _, p := range status.Problems {
			current[problemKey{kind: p.Kind, subject: p.Subject}] = true
		}
		before := s.Problems.replace(current)
		for _, p := range status.Problems {
			if !before[problemKey{kind: p.Kind, subject: p.Subject}] {
				// The log omits p.Error, which can contain the data of users.
				s.log.Warn("a problem has begun", "kind", p.Kind, "subject", p.Subject, "problem", p.Message, "remedy", p.Remedy)
			}
		}
		for key := range before {
			if !current[key] {
				s.log.Info("a problem has ended", "kind", key.kind, "subject", key.subject)
			}
		}
	}
}
