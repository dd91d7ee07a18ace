package scheduler

import (
	"fmt"

	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// loopCommand returns the commands of a transcript for steps and loops, or nil:
//
//	step ID group=NS,NS                     open a plain step; its parts have the word step=ID
//	loop ID group=NS,NS rounds=N [resume]   begin or continue a loop
//	       [every=SECONDS] [ordinary]       with --store-every; the second stores each round
//	       [method=METHOD code=PART]        its parts call a method of this program
//	halt ID [cut]                           stop it after its round, or give up that round
//	rounds ID                               show its progress, see showRounds
//	seats ID                                show the slots that it keeps
//	bundles ID                              show the files in its history
//	drafts NS ...                           show the working copies that the running tasks of namespaces continue
//	complete @NS                            report the first task in the queue of a namespace
//	complete ID [nodraft=CAUSE]             the worker lacks the working copy; by default it names the assigned one
func (p *player) loopCommand(id string) record.Command {
	switch f := p.f; f.words[0] {
	case "loop":
		c := &record.OpenStep{ID: id, Group: f.list("group"), Rounds: uint64(f.number("rounds", 1)), Resume: f.has("resume"),
			StoreEvery: f.number("every", 0) * record.Second, Task: &record.Submit{Kind: record.Run}}
		if f.has("ordinary") {
			c.StoreEvery = loops.ShortestRound
		}
		if method := f.text("method", ""); method != "" {
			c.Task = methodCall("", "", method, f.text("code", ""))
		}
		return c
	case "step":
		return &record.OpenStep{ID: id, Group: f.list("group")}
	case "halt":
		if f.has("cut") {
			return &record.ChangeStep{ID: id, Change: record.CutRound}
		}
		return &record.ChangeStep{ID: id, Change: record.StopStep}
	}
	return nil
}

func (p *player) showRounds() []string {
	x := p.s.StepDetails(p.f.words[1], nil)
	out := []string{fmt.Sprintf("%s after %d of %d rounds, with %d cells, %d messages and %d failures", x.State, x.Done, x.Rounds, x.Cells, x.Messages, x.Failures)}
	if x.StoreEvery > loops.ShortestRound {
		out = append(out, fmt.Sprintf("newest round %d, storing %t, %d losses", x.RunningRound, x.Storing, x.Losses))
	}
	if x.LossesInRow > 0 {
		out = append(out, "last loss: "+x.LastLoss)
	}
	if x.FailedRound != 0 {
		out = append(out, fmt.Sprintf("a failure in round %d has dropped the stretch", x.FailedRound))
	}
	return out
}

func (p *player) showAllocations() (out []string) {
	for _, k := range p.s.steps.Get(p.f.words[1]).SlotReservation.Allocations {
		out = append(out, fmt.Sprintf("%s: %d slots against a lower priority, %d against its own", k.Worker, k.Slots, k.Share))
	}
	if out == nil {
		return []string{"none"}
	}
	return out
}

func (p *player) showBundles() (out []string) {
	history := p.s.LoopHistory(p.f.words[1], nil, record.LoopHistoryQuery{Files: true})
	if history == nil || len(history.Bundles) == 0 {
		return []string{"none"}
	}
	for _, b := range history.Bundles {
		out = append(out, fmt.Sprintf("round %d in %s: %s", b.Round, b.Namespace, p.s.Part(b.Files.Chunks[0])))
	}
	return out
}

func (p *player) showWorkingCopies() (out []string) {
	for _, name := range p.f.words[1:] {
		t := p.s.Head(name)
		switch d := p.s.WorkingCopyOf(t); {
		case d.StoreInterval == 0:
			out = append(out, t.ID+" runs on the committed items")
		case d.Stores:
			out = append(out, fmt.Sprintf("%s stores stretch %d after %d tasks", t.ID, d.StoreInterval, d.Count))
		default:
			out = append(out, fmt.Sprintf("%s runs in stretch %d after %d tasks", t.ID, d.StoreInterval, d.Count))
		}
	}
	return out
}

// addWorkingCopy lets a report name the working copy of its task, or the loss of that working copy.
func (p *player) addWorkingCopy(c *record.Complete) {
	if t := p.s.Task(c.Task); t != nil && t.State == record.Running {
		d := p.s.WorkingCopyOf(t)
		c.StoreInterval, c.WorkingCopy = d.StoreInterval, d.Count
	}
	if cause := p.f.text("nodraft", ""); cause != "" {
		c.Status, c.Cause = record.WorkingCopyLost, cause
	}
}
