package reads

import (
	"maps"
	"slices"
	"sync"

	"farm/internal/program/deploycheck"
	"farm/internal/value/schema"
	"farm/scheduler"
	"farm/scheduler/record"
)

// descriptionOf returns the description of a present version.
func descriptionOf(s *scheduler.State, d *record.Deployment) (*schema.Description, error) {
	kept := s.Versions(d.Pattern) // the records from Versions have descriptions, but d has none
	return deploycheck.Decode(kept[len(kept)-1].Description)
}

// Receivers answers questions about the structs of the present deployments, and decodes each
// description only once. Its zero value is ready. It is safe for concurrent use.
type Receivers struct {
	mu    sync.Mutex
	known map[*record.Deployment][]schema.Struct
}

// of returns the structs of a present version. It returns none if this build cannot read the
// description.
func (r *Receivers) of(s *scheduler.State, d *record.Deployment) []schema.Struct {
	r.mu.Lock()
	defer r.mu.Unlock()
	structs, isKnown := r.known[d]
	if isKnown {
		return structs
	}
	if r.known == nil {
		r.known = map[*record.Deployment][]schema.Struct{}
	}
	maps.DeleteFunc(r.known, func(old *record.Deployment, _ []schema.Struct) bool { return !slices.Contains(s.Deployments(), old) })
	if description, err := descriptionOf(s, d); err == nil {
		structs = description.Structs
	}
	r.known[d] = structs
	return structs
}

// Zero returns the zero value of a field of a deployed object. If the pattern serves several
// structs, only those count that the namespace has declared.
func (r *Receivers) Zero(s *scheduler.State, namespace, field string) (schema.Zero, bool) {
	d := s.DeploymentOf(namespace)
	if d == nil {
		return schema.Zero{}, false
	}
	for _, receiver := range r.of(s, d) {
		zero, hasField := receiver.Zeros[field]
		_, _, isDeclared := s.Stored(namespace, "d/"+receiver.Name) // "d/" begins the key of a declaration
		isUsed := receiver.Name == d.Type || (isDeclared && !receiver.Nested)
		if hasField && isUsed {
			return zero, true
		}
	}
	return schema.Zero{}, false
}

// AreChecked reports whether the leader must check the receivers of the messages that a present
// version sends (schema.Struct.ChecksReceivers).
func (r *Receivers) AreChecked(s *scheduler.State, d *record.Deployment) bool {
	return slices.ContainsFunc(r.of(s, d), func(sender schema.Struct) bool { return sender.ChecksReceivers })
}
