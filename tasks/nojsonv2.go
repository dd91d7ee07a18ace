//go:build !goexperiment.jsonv2

package tasks

// farm needs encoding/json/jsontext. The go command reports a missing package before it compiles
// anything, so only an import can name the remedy.
import _ "farm/tasks/internal/remove-nojsonv2-from-GOEXPERIMENT"
