package slurm

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/command/batch"
)

// signalText matches the value of --signal in capitals. The groups are the flags, the signal and
// the seconds.
var signalText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^((?:[RB]{1,2}:){0,2})(?:SIG)?([A-Z]\w*|[1-5]?\d|6[0-4])(?:@(\d{1,5}))?$`)
})

// defaultLead is the number of seconds for a --signal without a time.
const defaultLead = "60"

// Warning parses the option --signal, which asks for a signal shortly before the time limit. It
// also returns options with which Slurm sends batch.CarrierSignal instead, so that the worker can
// pass the user's signal on. The options stay unchanged if the value cannot be read, or if no
// process can catch the signal.
func (o Options) Warning() (batch.Warning, Options) {
	m := signalText().FindStringSubmatch(strings.ToUpper(o.setting("--signal", "", "SIGNAL")))
	if m == nil {
		return batch.Warning{}, o
	}
	flags, signalName, lead := m[1], m[2], m[3]
	number, _ := strconv.Atoi(signalName) // a name gives 0
	signal := cmp.Or(syscall.Signal(number), unix.SignalNum("SIG"+signalName))
	if signal == 0 || signal == syscall.SIGKILL || signal == syscall.SIGSTOP {
		return batch.Warning{}, o
	}
	seconds, _ := strconv.Atoi(cmp.Or(lead, defaultLead)) // it has only digits
	carrier := fmt.Sprintf("%d@%d", batch.CarrierSignal, seconds)
	if strings.Contains(flags, "R") { // Slurm's flag for an overlap with a reservation
		carrier = "R:" + carrier
	}
	// Slurm's flag B sends the signal only to the batch script.
	w := batch.Warning{Signal: int(signal), Lead: time.Duration(seconds) * time.Second, ToScript: strings.Contains(flags, "B")}
	// salloc refuses "B:" even in an option that a later one replaces.
	return w, append(o.without("--signal"), "--signal="+carrier)
}
