package objects

import (
	"errors"
	"fmt"
	"os"
)

// Diary is the receiver for the stretches of loops.
type Diary struct{ Log string }

// Entry is the argument of Add.
type Entry struct {
	Word  string
	Fails bool
}

// Add appends a word, prints the process, and returns the earlier log.
func (d *Diary) Add(e Entry) (string, error) {
	fmt.Print(os.Getpid())
	before := d.Log
	d.Log += e.Word
	if e.Fails {
		return "", errors.New("on purpose")
	}
	return before, nil
}
