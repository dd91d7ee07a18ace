package host

import (
	"fmt"
	"os"
	"sync"
)

// warnedOfTypes has the texts that warnOfType has printed. The types of the program limit their number.
var warnedOfTypes sync.Map

// warnOfType prints a warning of the codec, once in the process.
func warnOfType(text string) {
	if _, known := warnedOfTypes.LoadOrStore(text, true); !known {
		fmt.Fprintln(os.Stderr, "warning:", text)
	}
}
