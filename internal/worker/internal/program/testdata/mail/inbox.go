package mail

import (
	"fmt"
	"os"
	"strings"
	"time"

	"farm"
)

// Inbox gets letters in a loop. The test also has it as a cell.
type Inbox struct {
	Log string
	IDs map[string]bool
}

// Round lets the first member send one letter for each word to the second.
func (*Inbox) Round(words string) {
	names, me := farm.Group()
	if me != 0 || farm.Round() != 3 {
		return
	}
	block := make([]float64, 20_000)
	for i, word := range strings.Fields(words) {
		if word == "change" {
			block[i] = float64(i)
		}
		if word, isOther := strings.CutPrefix(word, "other:"); isOther {
			farm.Send(names[1], "Inbox.Other", word)
		} else {
			farm.Send(names[1], "Inbox.Take", word, block[:len(block)-i/8])
		}
	}
}

func (b *Inbox) Other(word string) { b.Take(word, nil) }

func (b *Inbox) Take(word string, block []float64) {
	sum := 0.0
	for _, x := range block {
		sum += x
	}
	b.Log += fmt.Sprint(word, len(block), sum, " ")
	if b.IDs == nil {
		b.IDs = map[string]bool{}
	}
	b.IDs[farm.TaskID()] = true
	switch names, _ := farm.Group(); word {
	case "many":
		for range 1100 {
			b.IDs[farm.Send(names[0], "Inbox.Count")] = true
		}
	case "file":
		_, err := os.Stat("f")
		b.Log += fmt.Sprint(err == nil, os.WriteFile("f", nil, 0o600))
	case "print":
		fmt.Print("no line break")
	case "flood":
		fmt.Print(strings.Repeat("a line\n", 30_000))
	case "lines":
		fmt.Print(strings.Repeat("a line\n", 7000))
	case "vote":
		farm.VoteToStop()
	case "panic":
		panic("on purpose")
	case "exit":
		os.Exit(3)
	case "hang":
		time.Sleep(time.Hour)
	}
}

func (b *Inbox) Count() { b.Log += "." }

func (b *Inbox) Result() string { return fmt.Sprint(b.Log, len(b.IDs)) }
