package scheduler

// ScaleRetention divides the greatest numbers of finished tasks. A state that is loaded has the usual limits again.
func (s *State) ScaleRetention(divisor uint64) {
	s.retention.limits = usualRetentionLimits()
	s.retention.limits.class.count /= divisor
	s.retention.limits.failures.count = s.retention.limits.class.count * (MaxFailed / MaxFinished)
	s.retention.limits.keep.count = s.retention.limits.class.count * (MaxWithKeep / MaxFinished)
}
