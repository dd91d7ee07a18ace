package replica

import "farm/scheduler"

// HoldLevel makes the node keep the feature level of its farm from rising above level, as a node
// of an older version does. It has no effect on a level that the farm has already reached.
func (c *Config) HoldLevel(level uint64) {
	c.level = min(max(level, scheduler.FirstLevel), scheduler.NewestLevel)
}
