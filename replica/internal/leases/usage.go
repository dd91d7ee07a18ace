package leases

import (
	"farm/internal/api"
	"farm/internal/work/resources"
)

// recordUse remembers what the worker uses at present. A figure beyond the limits of an offer
// counts as unknown, so that sums over all workers cannot overflow.
func (s *Session) recordUse(use *api.Use) {
	s.use = use
	s.usedMilliCPUs, s.usedMemory = use.Millicpus, use.Memory
	if use.Millicpus > resources.MaxCPUs*1000 {
		s.usedMilliCPUs = 0
	}
	if use.Memory < 0 || use.Memory > resources.MaxMemory {
		s.usedMemory = 0
	}
}

// Shortages returns the deployments whose slots the worker cannot fill, in its own words.
func (c Connection) Shortages() []*api.SlotShortage {
	if !c.Up {
		return nil
	}
	return c.use.GetShortages()
}
