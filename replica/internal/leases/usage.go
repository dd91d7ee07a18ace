package leases

import (
	"farm/internal/api"
	"farm/internal/work/resources"
)

// recordUse remembers what the worker uses at present. A figure beyond the limits of an offer
// counts as unknown, so that sums over all workers cannot overflow.
func (x *Session) recordUse(u *api.Use) {
	x.use = u
	x.usedMilliCPUs, x.usedMemory = u.Millicpus, u.Memory
	if u.Millicpus > resources.MaxCPUs*1000 {
		x.usedMilliCPUs = 0
	}
	if u.Memory < 0 || u.Memory > resources.MaxMemory {
		x.usedMemory = 0
	}
}

// Shortages returns the deployments whose slots the worker cannot fill, in its own words.
func (c Connection) Shortages() []*api.SlotShortage {
	if !c.Up {
		return nil
	}
	return c.use.GetShortages()
}
