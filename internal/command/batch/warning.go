package batch

import (
	"fmt"
	"time"
)

// Slurm sends the signal of --signal to all processes in the steps of a job, and spares its batch
// script. Under farm the script runs in a step too, and would die with all its children. So the
// client asks Slurm for a harmless signal instead, and the worker then sends the real one.

// CarrierSignal is the number of the harmless signal on Linux: SIGWINCH.
const CarrierSignal = 28

// WarningVariable tells a worker the Warning of its allocation.
const WarningVariable = "FARM_SLURM_WARNING"

// Warning is the meaning of the option --signal. The zero value means that the job has none.
type Warning struct {
	Signal   int
	Lead     time.Duration // before the time limit
	ToScript bool          // only the script gets it, as after "B:"
}

// Variable returns the entry for WarningVariable.
func (w Warning) Variable() string {
	return fmt.Sprintf("%s=%d %d %t", WarningVariable, w.Signal, w.Lead, w.ToScript)
}

// ReadWarning returns the warning in a value of WarningVariable, which can be empty.
func ReadWarning(value string) (w Warning) {
	if _, err := fmt.Sscan(value, &w.Signal, &w.Lead, &w.ToScript); err != nil {
		return Warning{}
	}
	return w
}
