package scheduler_test

import (
	"slices"

	"farm/internal/base/wire"
	. "farm/scheduler/record"
)

// recentCommands is the number of commands that a history remembers for sendDamaged.
const recentCommands = 16

// remember keeps an encoded command for sendDamaged.
func (h *history) remember(encoded []byte) {
	h.recent = append(h.recent[max(len(h.recent)+1-recentCommands, 0):], encoded)
}

// sendDamaged is a faulty client or worker: it repeats recent commands with a wrong byte. The farm
// may refuse or apply them, but must neither panic nor store what it cannot load. The promises
// would mean nothing afterwards, so the commands go to a copy of the farm.
func (h *history) sendDamaged() (decoded bool) {
	const variants = 12
	h.nextEntry()
	h.s.Settle()
	r := h.load(h.replicas[0].records)
	r.state.Advance(h.now)
	for i := range variants * len(h.recent) {
		d, encoded := h.nth(i), slices.Clone(h.recent[i/variants])
		at := d.roll("position", len(encoded))
		encoded[at] = []byte{0, 1, '/', 0x7f, encoded[at] + 1, encoded[at] ^ 2}[d.roll("value", 6)]
		in := wire.NewReader(encoded)
		if c, err := DecodeCommand(in); err == nil && in.Done() == nil {
			h.logCommand(c)
			r.state.Step(c)
			decoded = true
		}
	}
	r.state.Advance(h.now + day)
	r.state.Settle()
	h.load(r.records)
	return decoded
}
