package process

import "time"

// This file lets the threads of a process sleep longer than they request, to save
// CPU time.
//
// When a Go process makes a system call after a short idle time, the runtime wakes its
// monitor thread. This thread then sleeps 50 times for 20 µs each, to look for blocked
// calls. A node under partial load is always in this state. It would wake 10,000 times a
// second, and each time costs about 15 µs of CPU time. On Linux, a thread can allow the
// kernel to delay its timers, so that several wake-ups coincide (prctl, PR_SET_TIMERSLACK).
// The default is 50 µs, and new threads inherit the value. With one millisecond, the
// monitor thread wakes a tenth as often. Go's own timers hardly become less exact, because
// an idle process waits in steps of a millisecond anyway.

// NodeTimerSlack is the timer slack of a node and of its own child processes.
const NodeTimerSlack = time.Millisecond

// restartedVariable is the environment variable that marks a restarted process, so that it
// does not restart again if the slack could not be set.
const restartedVariable = "FARM_SLACK"
