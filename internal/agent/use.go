package agent

import "farm/api"

// The leader learns of a change of use that exceeds a tenth of the last figure, and also these amounts.
const (
	noticeableMillicpus = 50
	noticeableMemory    = 16 << 20
)

// SetUse records what the running attempts use at present. If this has changed noticeably, the next heartbeat
// tells the leader. The caller must hold the lock.
func (g *Agent) SetUse(millicpus uint32, memory int64) {
	if noticeable(int64(g.use.GetMillicpus()), int64(millicpus), noticeableMillicpus) || noticeable(g.use.GetMemory(), memory, noticeableMemory) {
		g.use = &api.Use{Millicpus: millicpus, Memory: memory}
		g.outbox.Use(g.use)
	}
}

func noticeable(told, is, least int64) bool {
	return max(is-told, told-is) > max(told/10, least) || is == 0 && told != 0
}
