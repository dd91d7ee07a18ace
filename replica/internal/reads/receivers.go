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

// Each version of a deployment has a description of its program's types. A receiver is a struct in
// that description, whose fields are the variables of an object and whose methods clients call.

// declarationPrefix begins the key of a declaration among the items of a namespace.
const declarationPrefix = "d/"

// descriptionOf returns the description of the present version of a deployment.
func descriptionOf(state *scheduler.State, deployment *record.Deployment) (*schema.Description, error) {
	// Only the records from Versions have descriptions, and the last one is the present version.
	versions := state.Versions(deployment.Pattern)
	return deploycheck.Decode(versions[len(versions)-1].Description)
}

// Receivers answers questions about the structs of the present deployments, and decodes each
// description only once. Its zero value is ready. It is safe for concurrent use.
type Receivers struct {
	mu    sync.Mutex
	cache map[*record.Deployment][]schema.Struct
}

// structsOf returns the structs of a present version. It returns none if this build cannot read the
// description.
func (r *Receivers) structsOf(state *scheduler.State, deployment *record.Deployment) []schema.Struct {
	r.mu.Lock()
	defer r.mu.Unlock()
	structs, isKnown := r.cache[deployment]
	if isKnown {
		return structs
	}
	if r.cache == nil {
		r.cache = map[*record.Deployment][]schema.Struct{}
	}
	// A new version has appeared, so drop the versions that the state no longer has.
	maps.DeleteFunc(r.cache, func(old *record.Deployment, _ []schema.Struct) bool {
		return !slices.Contains(state.Deployments(), old)
	})
	if description, err := descriptionOf(state, deployment); err == nil {
		structs = description.Structs
	}
	r.cache[deployment] = structs
	return structs
}

// Zero returns the zero value of a field of a deployed object. If the pattern serves several
// structs, only those count that the namespace has declared.
func (r *Receivers) Zero(state *scheduler.State, namespace, field string) (schema.Zero, bool) {
	deployment := state.DeploymentOf(namespace)
	if deployment == nil {
		return schema.Zero{}, false
	}
	for _, receiver := range r.structsOf(state, deployment) {
		zero, hasField := receiver.Zeros[field]
		_, _, isDeclared := state.Stored(namespace, declarationPrefix+receiver.Name)
		// Type names the struct if the pattern serves only one. A nested struct is a part of
		// another receiver, and so probably no receiver itself.
		isUsed := receiver.Name == deployment.Type || (isDeclared && !receiver.Nested)
		if hasField && isUsed {
			return zero, true
		}
	}
	return schema.Zero{}, false
}

// AreChecked reports whether the leader must check the receivers of the messages that a present
// version sends (schema.Struct.ChecksReceivers).
func (r *Receivers) AreChecked(state *scheduler.State, deployment *record.Deployment) bool {
	return slices.ContainsFunc(r.structsOf(state, deployment), func(sender schema.Struct) bool { return sender.ChecksReceivers })
}
