package resources

import "maps"

// WholeCPU is one CPU in the unit of Capacity.CPU.
const WholeCPU = 1_000_000

// Capacity is an amount of processors and memory that may contain parts of a CPU.
type Capacity struct {
	CPU    int64 // see WholeCPU
	Memory int64 // bytes
}

// Share returns the CPUs and the memory that are charged to an attempt which does not ask for them:
// an equal part of the offer for each slot, but at most one CPU and 1 GiB. Attempts that ask for
// nothing can therefore fill all slots.
func Share(offer Amounts, slots int) Capacity {
	n := int64(max(slots, 1))
	return Capacity{CPU: min(WholeCPU, int64(offer.CPUs)*WholeCPU/n), Memory: min(GiB, offer.Memory/n)}
}

// Sum adds up the requirements of the attempts on one worker. The zero value has no attempts.
type Sum struct {
	asked                      Amounts
	withoutCPUs, withoutMemory int64 // numbers of attempts that ask for none, and are charged the Share
}

// Add adds an attempt. Its requirement may be empty.
func (s *Sum) Add(requirement Amounts) { s.change(requirement, 1) }

// Remove is the opposite of Add.
func (s *Sum) Remove(requirement Amounts) { s.change(requirement, -1) }

// change adds a number of attempts with one requirement, or removes them if the number is negative.
// The unsigned counts then wrap around to the right result.
func (s *Sum) change(requirement Amounts, attempts int64) {
	s.asked.CPUs += uint32(attempts) * requirement.CPUs
	s.asked.Memory += attempts * requirement.Memory
	if requirement.CPUs == 0 {
		s.withoutCPUs += attempts
	}
	if requirement.Memory == 0 {
		s.withoutMemory += attempts
	}
	// Only for speed: a loop over no entries takes longer than all the code above.
	if len(requirement.Counted) == 0 {
		return
	}
	for name, n := range requirement.Counted {
		if s.asked.Counted == nil {
			s.asked.Counted = map[string]uint32{}
		}
		s.asked.Counted[name] += uint32(attempts) * n
		if s.asked.Counted[name] == 0 {
			delete(s.asked.Counted, name)
		}
	}
}

// Asked returns what the attempts have asked for together, without shares. The next change modifies
// its map.
func (s *Sum) Asked() Amounts { return s.asked }

// Free returns the CPUs and the memory that the attempts leave of an offer. They can be negative
// after the offer or the slots have changed.
func (s *Sum) Free(offer Amounts, slots int) Capacity {
	share := Share(offer, slots)
	return Capacity{
		CPU:    (int64(offer.CPUs)-int64(s.asked.CPUs))*WholeCPU - s.withoutCPUs*share.CPU,
		Memory: offer.Memory - s.asked.Memory - s.withoutMemory*share.Memory,
	}
}

// Fits reports whether the sum stays within an offer if one more attempt with this requirement is
// added. The caller checks that a slot is free.
func (s *Sum) Fits(offer Amounts, slots int, requirement Amounts) bool {
	for name, n := range requirement.Counted {
		if s.asked.Counted[name]+n > offer.Counted[name] {
			return false
		}
	}
	need, free := needOf(offer, slots, requirement), s.Free(offer, slots)
	return need.CPU <= free.CPU && need.Memory <= free.Memory
}

// Plus returns the sum with count further attempts that have the given requirement.
func (s *Sum) Plus(requirement Amounts, count int) Sum {
	c := s.clone()
	c.change(requirement, int64(count))
	return c
}

// With returns the sum together with the attempts of another one.
func (s *Sum) With(other *Sum) Sum {
	c := s.clone()
	c.change(other.asked, 1)
	// The call of change has counted other as one attempt, so set the true numbers.
	c.withoutCPUs, c.withoutMemory = s.withoutCPUs+other.withoutCPUs, s.withoutMemory+other.withoutMemory
	return c
}

// Minus returns the sum without some of its attempts.
func (s *Sum) Minus(part *Sum) Sum {
	c := s.clone()
	c.change(part.asked, -1)
	// The call of change has counted part as one attempt, so set the true numbers.
	c.withoutCPUs, c.withoutMemory = s.withoutCPUs-part.withoutCPUs, s.withoutMemory-part.withoutMemory
	return c
}

func (s *Sum) clone() Sum {
	c := *s
	c.asked.Counted = maps.Clone(s.asked.Counted)
	return c
}

// Room returns the number of further attempts with a requirement that Fits would allow. It returns
// at most the number of slots. The caller checks that so many are free.
func (s *Sum) Room(offer Amounts, slots int, requirement Amounts) int {
	room := int64(slots)
	limit := func(free, need int64) {
		if need > 0 {
			room = min(room, free/need)
		}
	}
	for name, n := range requirement.Counted {
		limit(int64(offer.Counted[name])-int64(s.asked.Counted[name]), int64(n))
	}
	need, free := needOf(offer, slots, requirement), s.Free(offer, slots)
	limit(free.CPU, need.CPU)
	limit(free.Memory, need.Memory)
	return int(max(room, 0))
}

// needOf returns the CPUs and the memory with which an attempt counts.
func needOf(offer Amounts, slots int, requirement Amounts) Capacity {
	need := Share(offer, slots)
	if requirement.CPUs > 0 {
		need.CPU = int64(requirement.CPUs) * WholeCPU
	}
	if requirement.Memory > 0 {
		need.Memory = requirement.Memory
	}
	return need
}
