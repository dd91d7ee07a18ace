// Package rare has a loop that ends after the first round with a random event.
package rare

import (
	"crypto/rand"
	"farm"
	"fmt"
	"time"
)

// Dice is a member of the loop. Only the first one draws.
type Dice struct {
	Rounds int // the parts of this loop
	Event  int // the round of the event, as its timer or its request reports it
}

// Round draws in each round after the quiet ones, in the part or in a message.
func (d *Dice) Round() {
	names, me := farm.Group()
	if farm.Round() == 1 {
		d.Rounds = 0
	}
	d.Rounds++
	switch {
	case me > 0:
		farm.VoteToStop()
	case farm.Round() <= 3:
	case farm.Arg("event") == "removal-amid-messages":
		farm.To(names[0]).Send((*Dice).Draw, "removal")
		farm.To(names[0]).Send((*Dice).Report, 0)
	case farm.Arg("in") == "part":
		d.Draw(farm.Arg("event"))
	default:
		farm.To(names[0]).Send((*Dice).Draw, farm.Arg("event"))
	}
}

// Draw causes the event with a probability of 1/16.
func (d *Dice) Draw(event string) {
	var random [1]byte
	rand.Read(random[:])
	if random[0]%16 != 0 {
		return
	}
	names, _ := farm.Group()
	switch event {
	case "timer":
		farm.To(names[1]).After(time.Millisecond).Send((*Dice).Report, farm.Round())
	case "request":
		farm.To(names[1]).Reply((*Dice).Reported).Send((*Dice).Report, farm.Round())
	case "removal":
		farm.To(names[1]).Send((*Dice).Report, farm.Round())
		farm.RemoveNamespace()
	case "failure":
		panic(fmt.Sprintf("event in round %d.", farm.Round()))
	}
	farm.VoteToStop()
}

func (d *Dice) Report(round int)              { d.Event = round }
func (d *Dice) Reported(farm.Reply[struct{}]) {}
