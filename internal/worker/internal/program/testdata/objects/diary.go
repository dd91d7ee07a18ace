package objects

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
)

// Diary is the receiver for the stretches of loops.
type Diary struct{ Log string }

// written has the words that this process has added to its Diary.
var written []string

// Entry is the argument of Add.
type Entry struct {
	Word  string
	Fails bool
	// Remembers makes Add check that the log has all words of this process. They must end with a space.
	Remembers bool
}

// Add appends a word, prints the process, and returns the earlier log.
func (d *Diary) Add(e Entry) (string, error) {
	fmt.Print(os.Getpid())
	before := d.Log
	for _, word := range written {
		if !strings.Contains(" "+d.Log, " "+word) && e.Remembers {
			return "a process that remembers the dropped word " + word, nil
		}
	}
	written = append(written, e.Word)
	d.Log += e.Word
	if e.Fails {
		return "", errors.New("on purpose")
	}
	return before, nil
}

// litter makes the garbage of Litter escape to the heap.
var litter []byte

// Litter leaves garbage, and returns the number of collections that the process has been forced to make.
func (d *Diary) Litter() uint32 {
	litter = make([]byte, 8<<20)
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.NumForcedGC
}
