package scheduler_test

import (
	"farm/internal/chunk"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

// operationSubject has what happens to the nodes.
var operationSubject = subject{
	name: "operation",
	features: []string{"small portions", "limit the memory", "wait for days", "restore a backup", "end the pause", "submit",
		"map", "message", "delay", "relative deadline"},
	actions: []action{
		{"limit the memory", 2, (*history).limitMemory},
		{"fill the disks", 1, func(h *history) bool { return h.send("", &SetFull{Reason: oneOf(h, "node", "", "", "n1")}) }},
		{"correct the calendar", 1, func(h *history) bool {
			return h.send("", &SetShift{Shift: oneOf(h, "shift", 0, 5*second, -5*second, 3*day)})
		}},
		{"wait for days", 2, func(h *history) bool { return h.wait(oneOf(h, "time", 4*day, 8*day, 8*day, 100*day)) }},
		{"send damaged commands", 2, (*history).sendDamaged},
		{"start a node", 1, (*history).startNode},
		{"upload a file", 1, (*history).uploadFile},
		{"end the uploads", 1, func(h *history) bool { return h.send("", &EndUploads{}) }},
		{"confirm a backup", 1, func(h *history) bool { return h.administer(&ConfirmBackup{Taken: h.s.Today()}) }},
		{"restore a backup", 1, (*history).restoreBackup},
		{"end the pause", 3, func(h *history) bool { return h.s.Paused() && h.administer(&EndPause{}) }},
	},
}

// limitMemory also makes the work budgets small.
func (h *history) limitMemory() bool {
	return h.send("", &SetMemory{Bytes: oneOf[uint64](h, "bytes", 0, 8000, 20_000, 20_000, 60_000, 200_000), Node: "n1"})
}

func (h *history) startNode() bool {
	last := h.s.StartOf("n1", "i")
	return h.send("", &NodeStarted{Node: "n1", Instance: "i", Last: last, New: Start{Number: last.Number + 1, Mark: "x"}})
}

// uploadFile announces a chunk that the nodes have stored beside the log.
func (h *history) uploadFile() bool {
	uploadIndex := h.s.UploadLowWaterMark() + 1
	if h.uses("fenced upload", 3) {
		h.do(&FenceUploads{Below: uploadIndex + 1})
	}
	return h.send("", &Upload{Hash: KeyOf(oneOf(h, "file", "x", "y")), FileBytes: chunk.MaxBytes, UploadIndex: uploadIndex})
}

// restoreBackup continues the history in a new farm.
func (h *history) restoreBackup() bool {
	h.nextEntry()
	h.s.Settle()
	r := h.load(h.replicas[0].records)
	c := &FarmRestore{Cluster: h.freshID(), Taken: r.state.Today(), Now: r.state.Today() + h.duration("age"), Member: Member{Node: "n1", Key: KeyOf("n1")},
		Skip: func(_ *Schedule, after int64) (int64, uint64, error) { return (after/second + 1) * second, 1, nil }}
	c.FailRunning = h.happens("restore that fails running tasks", 2)
	c.Paused = h.happens("paused restore", 2)
	if h.tokens["admin"] != "" && h.happens("restore with a new authority", 3) {
		c.Authority, c.Admin = &SecureAtOnce.Authority, KeyOf(c.Cluster)
		h.tokens["admin"] = TokenID(FirstToken, c.Admin)
	}
	h.log("  %s later, with %q", describeTime(c.Now-c.Taken), h.used)
	if err := r.state.RestoreFarm(c); err != nil {
		h.abort(inconsistent, "restore: %v", err)
	}
	r.state.Settle()
	if r.state.Level == h.level { // they have missed the effects of the restore
		h.promises = newPromises()
	}
	h.now, h.lastRefused = r.state.Clock, h.incarnation
	h.start(r.records)
	h.startWorker("w0")
	h.startWorker("h")
	if h.s.Paused() && !h.plan.has("end the pause") {
		h.wait(h.duration("pause"))
		h.administer(&EndPause{})
	}
	return true
}
