package scheduler

import "fmt"

// loopCommand returns the commands of a transcript for loops, or nil:
//
//	loop ID group=NS,NS rounds=N [resume]   begin or continue a loop
//	halt ID                                 stop it after its round
//	rounds ID                               show its progress, see showRounds
func (p *player) loopCommand(id string) Command {
	switch f := p.f; f.words[0] {
	case "loop":
		return &OpenStep{ID: id, Group: f.list("group"), Rounds: uint64(f.number("rounds", 1)), Resume: f.has("resume"), Task: &Submit{Kind: Run}}
	case "halt":
		return &ChangeStep{ID: id, Change: StopStep}
	}
	return nil
}

func (p *player) showRounds() []string {
	x := p.s.StepDetails(p.f.words[1], nil)
	out := []string{fmt.Sprintf("%s after %d of %d rounds, with %d cells, %d messages and %d failures", x.State, x.Done, x.Rounds, x.Cells, x.Messages, x.Failures)}
	if x.Overwrites != "" {
		out = append(out, "overwritten: "+x.Overwrites)
	}
	return out
}
