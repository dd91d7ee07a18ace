// Package offer decides what a worker offers to tasks. It finds the CPUs and the memory that the
// process may use, and reads and checks what an operator states. It never enforces a limit.
package offer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"farm/internal/work/names"
	"farm/internal/work/resources"
)

// Offer is what a worker has for tasks. The zero value offers nothing.
type Offer struct {
	CPUs   int
	Memory int64               // bytes
	Units  map[string][]string // the numbers or names of the units of each counted resource
}

// Amounts returns the offer as the scheduler counts it. The offer must be valid.
func (o Offer) Amounts() resources.Amounts {
	a := resources.Amounts{CPUs: uint32(o.CPUs), Memory: o.Memory}
	if len(o.Units) > 0 {
		a.Counted = make(map[string]uint32, len(o.Units))
	}
	for name, units := range o.Units {
		a.Counted[name] = uint32(len(units))
	}
	return a
}

// Check returns an error if an amount is beyond its limits, or if a name is invalid. It accepts 0
// CPUs, which Machine.Complete replaces by the default.
func (o Offer) Check() error {
	if o.CPUs < 0 || o.CPUs > resources.MaxCPUs {
		return fmt.Errorf("a worker can offer 1 to %d CPUs, not %d", resources.MaxCPUs, o.CPUs)
	}
	if err := o.Amounts().Check(); err != nil {
		return err
	}
	invalidInUnit := func(r rune) bool { return r <= ' ' || r > '~' || r == ',' || r == '=' }
	for _, name := range slices.Sorted(maps.Keys(o.Units)) {
		seen := map[string]bool{}
		for _, unit := range o.Units[name] {
			switch {
			case unit == "" || len(unit) > names.MaxBytes || strings.ContainsFunc(unit, invalidInUnit):
				return fmt.Errorf("the unit %s of the resource %s is invalid: use 1 to %d visible ASCII characters other than ',' and '='", names.Quote(unit), name, names.MaxBytes)
			case seen[unit]:
				return fmt.Errorf("the resource %s has the unit %s twice", name, unit)
			}
			seen[unit] = true
		}
	}
	return nil
}

// String returns a text such as "cpus=8 memory=30GiB gpu=2". It has the number of units of each
// resource.
func (o Offer) String() string {
	fields := []string{"cpus=" + strconv.Itoa(o.CPUs), "memory=" + resources.FormatSize(o.Memory)}
	return strings.Join(append(fields, resources.FormatCounted(o.Amounts().Counted)...), " ")
}

// ParseUnits parses counted resources. Each text has one or several of them, separated by commas:
//
//	gpu=4    four units with the numbers 0 to 3
//	gpu=0,2  the units 0 and 2
//	gpu=2,   only the unit 2
//	gpu=,    no unit
//
// If variables such as CUDA_VISIBLE_DEVICES limit the GPUs of the process, gpu has only those
// devices. The name of the only device is then a list also without a comma.
func ParseUnits(texts []string, env LookupEnv) (map[string][]string, error) {
	values := map[string][]string{} // the fields between commas, by resource
	name := ""                      // of the resource that a field without "=" continues
	for _, text := range texts {
		for i, field := range strings.Split(text, ",") {
			before, after, beginsResource := strings.Cut(strings.TrimSpace(field), "=")
			switch {
			case !beginsResource && i == 0:
				return nil, fmt.Errorf("the resource %s is invalid: use a count such as gpu=4, or a list such as gpu=0,2", names.Quote(text))
			case !beginsResource:
				values[name] = append(values[name], before)
			case values[before] != nil:
				return nil, fmt.Errorf("the resource %s occurs twice", names.Quote(before))
			default:
				name = before
				values[name] = []string{after}
			}
		}
	}
	unitsByName := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		var units []string
		var err error
		if name == gpuResource {
			units, err = gpusOf(values[name], env)
		} else {
			units, err = unitsOf(name, values[name])
		}
		if err != nil {
			return nil, err
		}
		if len(units) > 0 {
			unitsByName[name] = units
		}
	}
	return unitsByName, Offer{Units: unitsByName}.Check()
}

// unitsOf returns the units of a resource. fields are the parts of its value between commas.
func unitsOf(name string, fields []string) ([]string, error) {
	if err := resources.CheckCount(name, 1); err != nil {
		return nil, err
	}
	if len(fields) > 1 {
		return slices.DeleteFunc(fields, func(s string) bool { return s == "" }), nil
	}
	n, err := strconv.Atoi(fields[0])
	if err != nil || n < 1 || n > resources.MaxCount {
		return nil, fmt.Errorf("the count of the resource %s is %s: use 1 to %d, or a list of units, which has a comma also after a single one",
			name, names.Quote(fields[0]), resources.MaxCount)
	}
	units := make([]string, n)
	for i := range units {
		units[i] = strconv.Itoa(i)
	}
	return units, nil
}

// Memory that a process keeps for itself, in bytes, before the parts that grow with the machine.
const (
	WorkerReserve = 256 * resources.MiB
	NodeReserve   = resources.GiB
)

const (
	// slotReserve is the memory for the engines of one slot.
	slotReserve = 64 * resources.MiB
	// reserveShare divides a machine's memory: one such part is left to its system and to the
	// overhead of large heaps.
	reserveShare = 16
)

// Complete returns the offer and the slots with defaults instead of zeros: the CPUs of the machine,
// one slot for each CPU, and the memory that is left after the reserves, but at least half of all.
func (m Machine) Complete(o Offer, slots int, reserve int64) (Offer, int) {
	o.CPUs = cmp.Or(o.CPUs, min(m.CPUs, resources.MaxCPUs))
	slots = cmp.Or(slots, o.CPUs)
	if o.Memory == 0 {
		reserved := reserve + m.Memory/reserveShare + int64(slots)*slotReserve
		left := min(max(m.Memory-reserved, m.Memory/2), resources.MaxMemory)
		// Round down to fewer than 10,000 of a binary unit, which FormatSize shows exactly.
		step := int64(resources.MiB)
		for left/step >= 10_000 {
			step *= 1024
		}
		o.Memory = left / step * step
	}
	return o, slots
}
