package scheduler_test

import (
	"cmp"
	"slices"

	. "farm/scheduler"
)

// sightings has the facts from the past of the older farm that its state forgets.
type sightings struct {
	tasks   map[string]*sighting // the newest task with each stable ID
	steps   map[string]*stepLife
	heirs   map[string]string // by the token whose work they have received
	turns   pastTurns
	layouts layouts
}

// sighting is a task with its past.
type sighting struct {
	*TaskRecord // as it was last seen

	sent       uint64   // its first Order
	place      uint64   // the Order with which it, or the task of which it is a part, began to wait
	sender     string   // the namespace of its parent
	root       string   // the job from which it descends
	step       string   // see StepOf
	asked      *Submit  // by its sender, or nil
	hadRetries bool     // when it was submitted, or when it last ended
	isReplaced bool     // by a retry of its job
	setupOf    []string // the loops that have begun in its namespace after its submission
}

// stepLife is the past of a step or loop.
type stepLife struct {
	token     string
	isResumed bool

	// By the namespaces that the step has changed.
	wiped   map[string]map[string]bool // its variables, and whether a removal has deleted them since its last command
	repairs map[string]repairPhase
}

// isWiped reports whether removals have deleted all variables of a step, which can be nil.
func (x *stepLife) isWiped() bool {
	if x == nil {
		return false
	}
	for _, variables := range x.wiped {
		for _, isWiped := range variables {
			if !isWiped {
				return false
			}
		}
	}
	return len(x.wiped) > 0
}

// repairPhase tells what other work has done to a namespace since a loop has changed it.
type repairPhase int

const (
	untouched   repairPhase = iota
	repaired                // a client has changed it while the loop had failed
	builtOn                 // and the loop has changed it again
	overwritten             // by work that is no repair
)

func newSightings() *sightings {
	return &sightings{tasks: map[string]*sighting{}, steps: map[string]*stepLife{}, heirs: map[string]string{},
		turns: pastTurns{ended: map[string]waitBegin{}}, layouts: layouts{homes: map[string]string{}}}
}

// of returns the past of a task that has been seen.
func (s *sightings) of(t *TaskRecord) *sighting { return s.tasks[stableID(t.ID)] }

// owner returns the token that now has the work of a token.
func (s *sightings) owner(token string) string {
	for s.heirs[token] != "" {
		token = s.heirs[token]
	}
	return token
}

func (s *sightings) follow(h *history, e *event) {
	var ended []*TaskRecord
	for _, x := range e.effects {
		if x.Kind == TaskEnded {
			ended = append(ended, x.Task)
		}
	}
	s.noteTasks(h, slices.Concat(ended, h.live()))
	s.turns.follow(h)
	s.layouts.follow(h, e)
	if e.result.Code == OK {
		s.followCommand(h, e.command)
	}
	for _, t := range ended {
		s.of(t).hadRetries = t.Retries > 0
		if t.State == Succeeded {
			s.followSuccess(h, t)
		}
	}
}

// noteTasks records the present state of tasks.
func (s *sightings) noteTasks(h *history, list []*TaskRecord) {
	for _, t := range list {
		x := s.of(t)
		if x == nil || x.ID != t.ID || x.Submitted != t.Submitted {
			x = &sighting{sent: t.Order, place: t.Order, root: t.Job, hadRetries: t.Retries > 0}
			if parent := s.tasks[stableID(t.Parent)]; parent != nil {
				x.sender, x.root = parent.Namespace, parent.root
			}
			s.tasks[stableID(t.ID)] = x
		}
		x.TaskRecord, x.step = t, cmp.Or(StepOf(t), x.step)
	}
}

func (s *sightings) followCommand(h *history, command Command) {
	switch c := command.(type) {
	case *Complete:
		s.followReport(c)
	case *OpenStep:
		s.followOpening(h, c)
	case *Replace:
		if c.Last && len(c.Items) > 0 {
			s.tasks[stableID(c.Task)].isReplaced = true
		}
	case *HandOverToken:
		if s.owner(c.To) != c.From {
			s.heirs[c.From] = c.To
		}
	}
}

// partsIn returns the parts into which a report may divide its task.
func partsIn(c *Complete) []Part {
	if c.Yield != nil {
		return slices.Concat(c.Yield.Parts, c.Parts)
	}
	return c.Parts
}

func (s *sightings) followReport(c *Complete) {
	reporter := s.tasks[stableID(c.Task)]
	for _, p := range partsIn(c) {
		if part := s.tasks[p.ID]; part != nil {
			part.place = reporter.place
		}
	}
	for _, child := range c.Submits {
		if t := s.tasks[stableID(child.ID)]; t != nil && t.Parent == c.Task {
			t.asked, t.hadRetries = child, child.Retries > 0
		}
	}
	x, name := s.steps[reporter.step], reporter.Namespace
	if x == nil || reporter.State != Succeeded || c.Delta.Empty() {
		return
	}
	if x.wiped[name] == nil {
		x.wiped[name] = map[string]bool{}
	}
	for _, it := range c.Delta.Put {
		if _, isKnown := x.wiped[name][it.Key]; !isKnown {
			x.wiped[name][it.Key] = false
		}
	}
	if x.repairs[name] == repaired {
		x.repairs[name] = builtOn
	}
}

func (s *sightings) followOpening(h *history, c *OpenStep) {
	x := s.steps[c.ID]
	if x == nil {
		x = &stepLife{wiped: map[string]map[string]bool{}, repairs: map[string]repairPhase{}}
		s.steps[c.ID] = x
	}
	x.token, x.isResumed = h.actor, c.Resume
	for _, t := range s.tasks {
		if c.Rounds > 0 && slices.Contains(c.Group, t.Namespace) {
			t.setupOf = append(t.setupOf, c.ID)
		}
	}
}

// followSuccess notes what a task has done to the namespaces of other steps.
func (s *sightings) followSuccess(h *history, t *TaskRecord) {
	for id, x := range s.steps {
		variables := x.wiped[t.Namespace]
		if variables == nil || id == StepOf(t) {
			continue
		}
		for key := range variables {
			variables[key] = t.Kind == Drop
		}
		info := h.s.StepInfo(id, nil)
		if info != nil && info.Failures > 0 && t.Kind == Patch && x.repairs[t.Namespace] != overwritten {
			x.repairs[t.Namespace] = repaired
		} else {
			x.repairs[t.Namespace] = overwritten
		}
	}
}
