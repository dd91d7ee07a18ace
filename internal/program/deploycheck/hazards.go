package deploycheck

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"farm/internal/value/schema"
)

// hazard is a property of one version that can cause wrong results. The check refuses the version
// that introduces it. Later versions pass, so that a service which lives with a hazard can still
// get its fixes.
type hazard struct {
	causes  []string // the hazard is new if the present version lacks one of these
	refusal string
}

const remedyPattern = "name the type, and give each type a pattern of its own, as in --ns 'PATTERN=%s'"

// newHazards returns the refusals for the hazards that the present version lacks.
func newHazards(present, next *schema.Description) (refusals []string) {
	known := map[string]bool{}
	// If no client has searched the present source for hazards, it may have any of them.
	assumeWorst := !present.Inspected
	for _, h := range hazardsOf(present, assumeWorst) {
		for _, cause := range h.causes {
			known[cause] = true
		}
	}
	for _, h := range hazardsOf(next, false) {
		if slices.ContainsFunc(h.causes, func(cause string) bool { return !known[cause] }) {
			refusals = appendNew(refusals, h.refusal)
		}
	}
	return refusals
}

// hazardsOf returns the hazards of a version. If assumeWorst is set, the source of that version was
// not inspected, so the result includes each hazard that only the source could rule out.
func hazardsOf(d *schema.Description, assumeWorst bool) []hazard {
	return slices.Concat(sharedFieldHazards(d), removerHazards(d, assumeWorst), markedFieldHazards(d, assumeWorst), libraryHazards(d))
}

// sharedFieldHazards finds the fields of several receivers that would be one variable in a
// namespace.
func sharedFieldHazards(d *schema.Description) (list []hazard) {
	const text = "%s: %s share this field if they are called in one namespace: " + remedyPattern
	owners := map[string][]string{}
	for _, s := range statefulStructs(d) {
		for _, f := range d.Types[s.Fields].Fields {
			if !isLock(d, f) && !f.Removed {
				owners[f.Name] = append(owners[f.Name], s.Name)
			}
		}
	}
	for _, field := range slices.Sorted(maps.Keys(owners)) {
		if names := owners[field]; len(names) > 1 {
			refusal := fmt.Sprintf(text, field, strings.Join(names, " and "), names[0])
			list = append(list, hazard{causes: withPrefix("field "+field+" of ", names), refusal: refusal})
		}
	}
	return list
}

// removerHazards finds the receivers that can remove the fields of other receivers.
func removerHazards(d *schema.Description, assumeWorst bool) (list []hazard) {
	const text = "%s: its methods can remove their namespace, and with it the fields and timers of %s: " + remedyPattern
	receivers := namesOf(statefulStructs(d))
	for _, s := range d.Structs {
		others := slices.DeleteFunc(slices.Clone(receivers), func(other string) bool { return other == s.Name })
		isReceiver := s.Obstacle == "" && !s.Nested
		if isReceiver && len(others) > 0 && (s.Removes || assumeWorst) {
			refusal := fmt.Sprintf(text, s.Name, strings.Join(others, ", "), s.Name)
			list = append(list, hazard{causes: withPrefix(s.Name+" removes ", others), refusal: refusal})
		}
	}
	return list
}

func withPrefix(prefix string, names []string) (texts []string) {
	for _, name := range names {
		texts = append(texts, prefix+name)
	}
	return texts
}

// markedFieldHazards finds the stored fields that have a Hazard, such as a sync.Once that fills a
// cache.
func markedFieldHazards(d *schema.Description, assumeWorst bool) (list []hazard) {
	// Discards has the fields with the tag `farm:"-"`.
	hasCache := slices.ContainsFunc(d.Types, func(t schema.Type) bool { return len(t.Discards) > 0 })
	for t, path := range storedTypes(d) {
		for _, f := range t.Fields {
			// A sync.Once is a hazard only if there is a cache for it to fill.
			mayBeHazard := hasCache || !isOnce(d, f)
			if f.Hazard != "" || (assumeWorst && mayBeHazard) {
				list = append(list, hazard{causes: []string{"use of " + t.Text + "." + f.Name}, refusal: path + "." + f.Name + ": " + f.Hazard})
			}
		}
	}
	return list
}

// isLock reports whether a field is a lock without data, or points to one.
func isLock(d *schema.Description, f schema.Field) bool {
	return behindPointer(d, f.Type).Kind == schema.KindLock
}

func isOnce(d *schema.Description, f schema.Field) bool {
	return behindPointer(d, f.Type).ID == "sync.Once"
}

func behindPointer(d *schema.Description, r schema.Ref) schema.Type {
	if t := d.Types[r]; t.Kind == schema.KindPointer {
		return d.Types[t.Elem]
	}
	return d.Types[r]
}

// storedTypes returns the types that the receivers can store, each with the shortest path to it.
func storedTypes(d *schema.Description) iter.Seq2[schema.Type, string] {
	return func(yield func(schema.Type, string) bool) {
		var queue []schema.Ref
		paths := map[schema.Ref]string{noType: ""}
		add := func(r schema.Ref, path string) {
			if _, known := paths[r]; !known {
				queue = append(queue, r)
				paths[r] = path
			}
		}
		for _, s := range d.Structs {
			if !s.Nested {
				add(s.Fields, s.Name)
			}
		}
		for ; len(queue) > 0; queue = queue[1:] {
			t, path := d.Types[queue[0]], paths[queue[0]]
			if !yield(t, path) {
				return
			}
			for _, f := range t.Fields {
				add(f.Type, path+"."+f.Name)
			}
			for _, inner := range append([]schema.Ref{t.Key, t.Elem}, t.Holds...) {
				// A spare type is linked into the program, but the code does not seem to store it.
				if d.Types[d.Held(inner)].Use != schema.Spare {
					add(inner, path)
				}
			}
		}
	}
}
