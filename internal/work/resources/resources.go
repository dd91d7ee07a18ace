// Package resources describes what a worker offers and what a task asks for: CPUs, memory, and
// counted resources such as GPUs. It has their limits, their texts, and the rule that decides
// whether an attempt fits beside others (see Sum). It also estimates the cost of moving a
// namespace.
//
// The scheduler applies these rules, so a change needs a new feature level.
package resources

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/internal/work/names"
)

// Units of memory.
const (
	KiB = 1 << 10
	MiB = 1 << 20
	GiB = 1 << 30
	TiB = 1 << 40
)

// Limits of one offer or requirement.
const (
	MaxCPUs      = 4096
	MinMemory    = MiB // unless it is 0
	MaxMemory    = 64 * TiB
	MaxCounted   = 8    // names of counted resources
	MaxCount     = 4096 // units of one counted resource
	MaxNameBytes = 32
)

// Amounts are what a worker offers or a task asks for. A zero field offers or asks for nothing.
type Amounts struct {
	CPUs    uint32
	Memory  int64             // bytes
	Counted map[string]uint32 // by name
}

// Message is a message of the API that contains amounts.
type Message interface {
	GetCpus() uint32
	GetMemory() int64
	GetCounted() map[string]uint32
}

// Of returns the amounts of a message, which may be a nil pointer. They share its map.
func Of(m Message) Amounts {
	return Amounts{CPUs: m.GetCpus(), Memory: m.GetMemory(), Counted: m.GetCounted()}
}

// None reports whether all amounts are zero.
func (a Amounts) None() bool { return a.CPUs == 0 && a.Memory == 0 && len(a.Counted) == 0 }

// Equal reports whether both have the same amounts.
func (a Amounts) Equal(b Amounts) bool {
	return a.CPUs == b.CPUs && a.Memory == b.Memory && maps.Equal(a.Counted, b.Counted)
}

// Max returns the greater one of each amount.
func Max(a, b Amounts) Amounts {
	most := Amounts{CPUs: max(a.CPUs, b.CPUs), Memory: max(a.Memory, b.Memory), Counted: maps.Clone(a.Counted)}
	for name, units := range b.Counted {
		if most.Counted == nil {
			most.Counted = map[string]uint32{}
		}
		most.Counted[name] = max(most.Counted[name], units)
	}
	return most
}

// Clone returns a copy with a map of its own.
func (a Amounts) Clone() Amounts {
	return Amounts{CPUs: a.CPUs, Memory: a.Memory, Counted: maps.Clone(a.Counted)}
}

// Names returns the sorted names of the counted resources.
func (a Amounts) Names() []string {
	if len(a.Counted) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(a.Counted))
}

// Units returns the number of units of all counted resources.
func (a Amounts) Units() (units int64) {
	for _, n := range a.Counted {
		units += int64(n)
	}
	return units
}

// Covers reports whether an offer has at least the amounts of a requirement.
func (a Amounts) Covers(requirement Amounts) bool {
	for name, n := range requirement.Counted {
		if a.Counted[name] < n {
			return false
		}
	}
	return a.CPUs >= requirement.CPUs && a.Memory >= requirement.Memory
}

// Check returns an error if an amount is beyond its limits, or if a name is invalid.
func (a Amounts) Check() error {
	switch {
	case a.CPUs > MaxCPUs:
		return fmt.Errorf("the number of CPUs is %d; the limit is %d", a.CPUs, MaxCPUs)
	case a.Memory != 0 && (a.Memory < MinMemory || a.Memory > MaxMemory):
		return fmt.Errorf("the memory is %s: use %s to %s", FormatSize(a.Memory), FormatSize(MinMemory), FormatSize(MaxMemory))
	case len(a.Counted) > MaxCounted:
		return fmt.Errorf("there are %d counted resources; the limit is %d", len(a.Counted), MaxCounted)
	}
	for _, name := range a.Names() {
		if err := CheckCount(name, int64(a.Counted[name])); err != nil {
			return err
		}
	}
	return nil
}

// CheckCount returns an error unless name and n are a valid amount of a counted resource. Names
// have only lower-case letters, so that their upper-case form is unique in the name of an
// environment variable.
func CheckCount(name string, n int64) error {
	invalid := func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '_' }
	switch {
	case name == "" || len(name) > MaxNameBytes || name[0] < 'a' || strings.ContainsFunc(name, invalid):
		return fmt.Errorf("the resource name %s is invalid: use 1 to %d lower-case ASCII letters, digits and '_', and begin with a letter",
			names.Quote(name), MaxNameBytes)
	case name == "cpu" || name == "cpus" || name == "mem" || name == "memory":
		return fmt.Errorf("%s is not a counted resource: use the options for CPUs and memory", name)
	case n < 1 || n > MaxCount:
		return fmt.Errorf("the count of the resource %s is %d: use 1 to %d", name, n, MaxCount)
	}
	return nil
}
