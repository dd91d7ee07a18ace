package host

import (
	"fmt"
	"os"
	"reflect"
	"sync"

	"farm/internal/value"
)

// warnedOfTypes has the texts that warnOfType has printed. The types of the program limit their
// number.
var warnedOfTypes sync.Map

// warnOfType prints a warning of the codec, once in the process.
func warnOfType(text string) {
	if _, known := warnedOfTypes.LoadOrStore(text, true); !known {
		fmt.Fprintln(os.Stderr, "warning:", text)
	}
}

// warnOfUnsent names a field with data that the tag `farm:"-"` keeps out of an argument or a
// result.
func warnOfUnsent(what string, v reflect.Value) {
	if warning := value.UnsentWarning(what, v); warning != "" {
		warnOfType(warning)
	}
}
