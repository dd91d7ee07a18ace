package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// deployingTraffic adds deployments and calls of methods to a traffic.
type deployingTraffic struct {
	*traffic
	began map[uint64]*record.Deployment // version with which each attempt was assigned, by the number of the assignment
}

func (g *deployingTraffic) program() string { return string(partPool[g.rnd.IntN(3)].Bytes) }

func (g *deployingTraffic) pattern() string { return []string{"n*", "n*", "n1", "*2"}[g.rnd.IntN(4)] }

func (g *deployingTraffic) deploy() record.Command {
	c := deployCommand(g.pattern(), g.program(), 0, "A.One", "A.Two")
	if kept := g.s.Versions(c.Deployment.Pattern); len(kept) > 0 {
		c.Base = kept[len(kept)-1].Version
	}
	c.Deployment.Needs = slices.Concat(g.selection("grant:network"), c.Deployment.Needs, g.selection("label:a=1"))
	if g.one(4) {
		c.Deployment.Requires = &record.Requirements{Duration: record.Second} // the checks of the history know no amounts
	}
	if g.one(5) {
		c.Changed, c.Force = []string{"A.Two"}, g.one(2)
	}
	return c
}

// makeCall turns most submissions with a namespace into calls of methods.
func (g *deployingTraffic) makeCall(c *record.Submit) {
	plain := c.Kind == record.Run && c.Options.Imports() == nil
	if !plain || c.Namespace == "" || g.one(4) {
		return
	}
	if c.Options == nil {
		c.Options = &record.TaskOptions{}
	}
	c.Job, c.Inputs, c.Options.Span = "", 0, record.Span{}
	c.Body = callBody([]string{"A.One", "A.Two"}[g.rnd.IntN(2)])
	c.Options.Work, c.Options.Needs = string(kinds.Program), append([]string{"kind:program"}, g.selection("label:b=1")...)
	if g.s.DeploymentOf(c.Namespace) == nil || g.one(8) {
		c.Options.Attached = programOf(g.program())
	}
}

func (g *deployingTraffic) next() record.Command {
	switch k := g.rnd.IntN(60); {
	case g.s.Needed(partPool[0].Hash), k < 2:
		return uploadOf(g.program())
	case k < 6:
		return g.deploy()
	case k < 7:
		return &record.RemoveDeployment{Pattern: g.pattern(), Force: g.one(2)}
	case k < 15:
		return g.adapt(g.complete())
	}
	return g.adapt(g.command())
}

func (g *deployingTraffic) adapt(c record.Command) record.Command {
	switch c := c.(type) {
	case *record.Submit:
		g.makeCall(c)
	case *record.PutSchedule:
		g.makeCall(c.Task)
	case *record.WorkerUp:
		c.Has = slices.Concat([]string{"arch:amd64", "grant:network", "kind:program"}, g.selection("label:a=1"), []string{"label:b=1"})
	case *record.Complete:
		g.adaptReport(c, g.s.tasks.Live(c.Task))
	}
	return c
}

func (g *deployingTraffic) adaptReport(c *record.Complete, t *record.Task) {
	if t.CallsMethod() && g.one(2) {
		c.Submits = []*record.Submit{{ID: fmt.Sprint("timer", g.rnd.Uint32()), Namespace: t.Namespace, Kind: record.Run, Delay: g.rnd.Int64N(3) * 5 * record.Second}}
	}
	for _, child := range c.Submits {
		g.makeCall(child)
	}
	if c.Access == nil && g.one(5) {
		c.Removes, c.Delta = true, record.Delta{}
	}
}

// check compares the calls with the deployments, and the list of messages with the live tasks.
func (g *deployingTraffic) check() error {
	s := g.s
	for _, t := range s.live.Where((*record.Task).CallsMethod) {
		d := s.DeploymentOf(t.Namespace)
		if t.Deployment() != d {
			return fmt.Errorf("task %s has another version than its namespace", t.ID)
		}
		if d == nil && !t.Options.HasProgram() && s.pending.CancellationOf(t) == nil {
			return fmt.Errorf("task %s has no code", t.ID)
		}
		if began, known := g.began[t.Seq]; t.State == record.Running && known && began != d {
			return fmt.Errorf("task %s runs on with an earlier version", t.ID)
		}
		if t.State == record.Running {
			g.began[t.Seq] = d
		}
	}
	return s.messages.Check(&s.live)
}

// Deployments and removals meet all other commands. No attempt outlives its version, and a loaded
// state decides alike.
func TestInvariantsWithDeployments(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: since.Deployments})
		g := &deployingTraffic{traffic: newTraffic(rapid.Uint64().Draw(t, "seed"), s), began: map[uint64]*record.Deployment{}}
		if rapid.Bool().Draw(t, "sharing") {
			g.share()
		}
		playHistory(t, g.traffic, func() record.Command {
			if err := g.check(); err != nil {
				t.Fatal(err)
			}
			return g.next()
		})
		if err := s.CheckRecords(func() error { return nil }); err != nil {
			t.Fatal(err)
		}
	})
}
