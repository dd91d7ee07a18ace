package scheduler_test

import (
	. "farm/scheduler"
	. "farm/scheduler/record"
)

// serviceSubject has deployments and schedules. The timers and replies of objects are among the
// deeds.
var serviceSubject = subject{
	name:     "services",
	features: []string{"objects", "call", "deploy", "named timer", "request", "message", "schedule", "fire a schedule"},
	actions: []action{
		{"call", 8, (*history).call},
		{"detach", 1, onTask((*history).awaited, func(_ *history, t *Task) Command { return &Detach{ID: t.ID} })},
		{"deploy", 3, (*history).deploy},
		{"remove a deployment", 1, func(h *history) bool {
			return h.request(&RemoveDeployment{Pattern: oneOf(h, "pattern", "o*", "o*", "o1"), Force: h.roll("force", 3) > 0})
		}},
		{"schedule", 2, (*history).putSchedule},
		{"fire a schedule", 3, (*history).fireSchedule},
		{"change a schedule", 2, (*history).changeSchedule},
	},
}

func (h *history) call() bool {
	name := oneOf(h, "object", objects...)
	if h.uses("caller's token", 3) && h.tokens["caller"] != "" {
		return h.send(h.tokens["caller"], MethodCall(h.taskID(), name, h.method(), ""))
	}
	return h.request(h.with(h.code(h.taskID(), name), timeOptions))
}

func (h *history) deploy() bool {
	pattern := "o*"
	if h.uses("narrow deployment", 3) {
		pattern = "o1"
	}
	c := h.deployment(pattern)
	if d := h.s.DeploymentOf("o1"); d != nil && d.Pattern != pattern {
		c.Base, c.Widens = d.Version, d.Pattern
	}
	if h.uses("service", 4) {
		c.Others = []Deploy{*h.deployment("log")}
	}
	c.Force = h.uses("forced deployment", 2)
	return h.request(c)
}

func (h *history) deployment(pattern string) *Deploy {
	c := DeployCommand(pattern, h.chunk("program"), 0, "A.One", "A.Two")
	if versions := h.s.Versions(pattern); len(versions) > 0 {
		for _, d := range versions {
			c.Base = max(c.Base, d.Version)
		}
	}
	if h.uses("deployment with fewer methods", 4) {
		c.Deployment.Methods = []string{"A.One"}
	}
	if h.uses("deployment with slots", 3) {
		c.Deployment.Slots = 2
	} else if h.uses("resources", 4) {
		c.Deployment.Requires = h.requirements()
	}
	return c
}

const scheduleName = "cron"

// nextSecond returns the next time of the schedule.
func (h *history) nextSecond() int64 { return (h.s.Today()/second + 1) * second }

func (h *history) putSchedule() bool {
	task := h.code("", h.namespaceOrNone())
	if h.uses("unique key", 3) {
		h.setUniqueKey(task)
	}
	return h.request(&PutSchedule{Name: scheduleName, CatchUp: CatchUpOne, Next: h.nextSecond(), Replace: h.roll("replace", 4) > 0, Task: task})
}

func (h *history) fireSchedule() bool {
	x := h.s.Schedule(scheduleName)
	if x == nil {
		return false
	}
	if x.Next > h.s.Today() {
		h.wait(second)
	}
	return h.send("", &FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Times: []int64{x.Next}, Next: h.nextSecond()})
}

func (h *history) changeSchedule() bool {
	c := &ChangeSchedule{Name: scheduleName, Change: oneOf(h, "change", Pause, Resume, Resume, Remove, RunNow, RunNow, HandOver)}
	switch c.Change {
	case Resume:
		c.Next = h.nextSecond()
	case RunNow:
		c.ID = oneOf(h, "run", "1", "2")
	case HandOver:
		c.ID = h.tokens[h.user()]
	}
	return h.request(c)
}
